/** Issues the certificates with which a test cluster starts. */
import { issueCertificate } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";

export const validDays = 365;

/** Returns a serving certificate for 127.0.0.1 and localhost. */
export function issueForLoopback(
  authority: KeyAndCertificate,
  commonName: string,
): Promise<KeyAndCertificate> {
  const hosts = ["127.0.0.1", "localhost"];
  return issueCertificate(authority, { commonName, hosts, usages: ["server"], validDays });
}

export function issueForUser(
  authority: KeyAndCertificate,
  commonName: string,
  ...organizations: string[]
): Promise<KeyAndCertificate> {
  return issueCertificate(authority, { commonName, organizations, hosts: [], usages: ["client"], validDays });
}
