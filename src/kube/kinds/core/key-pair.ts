/**
 * Finds the PEM blocks of a certificate and its key in the same way as Go's crypto/tls. The contents are not parsed.
 */
import { findInvalidBase64Offset } from "../base64.ts";

/** Both fields are base64-encoded. */
export interface KeyPair {
  certificate: string;
  key: string;
}

export interface Block {
  type: string;
  hasHeaders: boolean;
  content: string;
}

/** Returns the pair, or Go's error message if a block is missing. */
export function findKeyPair(certificatePem: string, keyPem: string): KeyPair | string {
  const [certificates, keys] = [parsePemBlocks(certificatePem), parsePemBlocks(keyPem)];
  const [certificate, key] = [certificates.find(isCertificate), keys.find(isKey)];
  if (certificate === undefined)
    return certificates.length === 1 && certificates.every(isKey)
      ? "tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have been switched"
      : missingBlockMessage('"CERTIFICATE" PEM block', "certificate", certificates);
  if (key === undefined)
    return keys.length === 1 && keys.every(isCertificate)
      ? "tls: found a certificate rather than a key in the PEM for the private key"
      : missingBlockMessage('PEM block with type ending in "PRIVATE KEY"', "key", keys);
  return { certificate: certificate.content, key: key.content };
}

function missingBlockMessage(expected: string, input: string, skipped: readonly Block[]): string {
  if (skipped.length === 0) return `tls: failed to find any PEM data in ${input} input`;
  const types = skipped.map(({ type }) => type).join(" ");
  return `tls: failed to find ${expected} in ${input} input after skipping PEM blocks of the following types: [${types}]`;
}

function isCertificate({ type }: Block): boolean {
  return type === "CERTIFICATE";
}

function isKey({ type }: Block): boolean {
  return ` ${type}`.endsWith(" PRIVATE KEY");
}

/** Malformed blocks are skipped. */
export function parsePemBlocks(text: string): Block[] {
  return `\n${text}`
    .split("\n-----BEGIN ")
    .slice(1)
    .flatMap((part) => {
      const [head = "", ...lines] = part.split("\n").map((line) => line.trimEnd());
      const end = lines.indexOf(`-----END ${head}`);
      const afterHeaders = lines.findIndex((line) => !line.includes(":"));
      const content = lines.slice(afterHeaders, end).join("").replace(/[ \t]/g, "");
      const isValid = head.endsWith("-----") && end >= 0 && findInvalidBase64Offset(content) === undefined;
      return isValid ? [{ type: head.slice(0, -5), hasHeaders: afterHeaders > 0, content }] : [];
    });
}
