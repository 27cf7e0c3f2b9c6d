/** Creates and reads admin kubeconfigs for the API servers that scripts and tests start. */
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { adminKubeconfig } from "#test-cluster/kubeconfig.ts";

export interface Credentials {
  url: string;
  /** `ca`, `cert` and `key` are in PEM format. */
  ca: string;
  cert: string;
  key: string;
}

export async function createAdminKubeconfig(authority: KeyAndCertificate, url: string): Promise<object> {
  const admin = await issueCertificate(authority, {
    commonName: "kubernetes-admin",
    organizations: ["system:masters"],
    hosts: [],
    usages: ["client"],
    validDays: 1,
  });
  return adminKubeconfig(url, authority.certificate, admin);
}

/** Reads the server URL and the credentials in the form that Node's TLS options expect. */
export function credentialsOf(kubeconfig: string): Credentials {
  const { server, transport } = readKubeconfig(kubeconfig);
  const { ca, cert, key } = transport;
  if (ca === undefined || cert === undefined || key === undefined)
    throw new Error(`${kubeconfig} has no client certificate`);
  const text = (part: string | Uint8Array): string => Buffer.from(part).toString();
  return { url: server, ca: text(ca), cert: text(cert), key: text(key) };
}
