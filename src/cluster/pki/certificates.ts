/**
 * Issues and inspects X.509 certificates. Keys and certificates are PEM strings; `pki.ts` handles the files.
 *
 * Operations that need the X.509 library run in a child process that exits when idle. The library would permanently
 * occupy 24 MB in a node that rarely uses it.
 */
import { createHash, createPrivateKey, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { expiredAuthorityAdvice } from "#cluster/state/clock-problems.ts";
import { inSigningProcess } from "./signing-process.ts";
import type { KeyAndCertificate } from "./signing.ts";

const dayMs = 24 * 60 * 60 * 1000;
/** A certificate is renewed when fewer days than this are left. */
export const renewDays = 90;
const warnDays = 365;

/** Creates a self-signed CA. Generates a key unless one is given. */
export const createAuthority = inSigningProcess("createAuthority");
/** Signs the certificate of one CA with another CA. */
export const crossSign = inSigningProcess("crossSign");
/** Generates a key and a certificate signed by the CA. */
export const issueCertificate = inSigningProcess("issue");
/**
 * Signs a PKCS#10 request. The subject and hosts come from the caller, never from the request, which only proves that
 * the requester holds the key.
 */
export const signRequest = inSigningProcess("signRequest");
/** Certifies a public key. The caller has authenticated the requester. */
export const signPublicKey = inSigningProcess("signPublicKey");
/** Generates a key and a PKCS#10 request for it. */
export const createRequest = inSigningProcess("createRequest");
/** Creates a PKCS#10 request without a subject for an existing key. */
export const requestForKey = inSigningProcess("requestForKey");
/** Parses the request in a CertificateSigningRequest. */
export const readRequest = inSigningProcess("readRequest");
/** Signs a request with the subject and SANs that it contains. The caller must have approved the request. */
export const signAsRequested = inSigningProcess("signAsRequested");
/** Certifies the key of a PKCS#10 request (base64 DER) for a pod. Throws BadRequest if the request is malformed. */
export const signWorkload = inSigningProcess("signWorkload");

/** Returns the SHA-256 of the DER-encoded certificate, as 64 hex digits. */
export function fingerprint(certificatePem: string): string {
  return createHash("sha256").update(new X509Certificate(certificatePem).raw).digest("hex");
}

/** Returns the days until the certificate expires. The result is negative if it has expired. */
export function daysLeft(certificatePem: string, nowMs: number): number {
  return (new X509Certificate(certificatePem).validToDate.getTime() - nowMs) / dayMs;
}

/** Reports whether the certificate expires soon and a renewed one would last longer. */
export function needsRenewal(certificatePem: string, authorityPem: string, nowMs: number): boolean {
  const left = daysLeft(certificatePem, nowMs);
  return left <= renewDays && daysLeft(authorityPem, nowMs) > left + 1;
}

/** Reports whether the key matches the certificate. The two files are not written atomically together. */
export function keyMatchesCertificate({ key, certificate }: KeyAndCertificate): boolean {
  return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
}

/** Reports whether the certificate was signed by the CA and is valid for all of these hosts. */
export function certificateCovers(
  certificatePem: string,
  authorityPem: string,
  hosts: readonly string[],
): boolean {
  const certificate = new X509Certificate(certificatePem);
  if (!certificate.verify(new X509Certificate(authorityPem).publicKey)) return false;
  return hosts.every((host) =>
    isIP(host) === 0 ? certificate.checkHost(host) !== undefined : certificate.checkIP(host) !== undefined,
  );
}

/** Returns a warning for each CA that expires within a year. The keys of `certificates` describe the CAs. */
export function expiryWarnings(certificates: Readonly<Record<string, string>>, nowMs: number): string[] {
  return Object.entries(certificates).flatMap(([description, certificate]) => {
    const days = Math.floor(daysLeft(certificate, nowMs));
    if (days > warnDays) return [];
    if (days < 0) return [`${description} has expired; ${expiredAuthorityAdvice}`];
    return [
      `${description} expires in ${days} days, and all its certificates with it; run "trivet rotate-keys" on a control-plane node before then`,
    ];
  });
}
