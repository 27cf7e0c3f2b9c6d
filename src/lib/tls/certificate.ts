/**
 * Parses certificates and CA bundles. OpenSSL decodes each certificate first; this file then reads the fields that
 * chain verification needs and that `X509Certificate` does not expose (RFC 5280, section 4).
 */
import type { X509Certificate } from "node:crypto";

export interface Certificate {
  x509: X509Certificate;
  /** The issuer and subject are kept as DER, because distinguished names are compared byte by byte. */
  issuer: Buffer;
  subject: Buffer;
  version: number;
  /** Undefined without the basic constraints extension. */
  isCa: boolean | undefined;
  maxPathLength: number;
  keyUsageAllowsSigning: boolean;
  hasWeakSignature: boolean;
  hasUnknownCriticalExtension: boolean;
  alternativeNames: GeneralName[];
  permittedNames: GeneralName[];
  excludedNames: GeneralName[];
}

interface DerValue {
  tag: number;
  bytes: Buffer;
}

export type GeneralName = DerValue;

export const nameTags = { email: 0x81, dns: 0x82, uri: 0x86, ip: 0x87 };

const tags = { boolean: 1, integer: 2, version: 0xa0, extensions: 0xa3, permitted: 0xa0, excluded: 0xa1 };
const keyCertSignBit = 0x04;
/** The DER-encoded OIDs of the extensions that may be critical. */
const oids = {
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  crlDistributionPoints: "551d1f",
  certificatePolicies: "551d20",
  policyMappings: "551d21",
  policyConstraints: "551d24",
  extendedKeyUsage: "551d25",
  inhibitAnyPolicy: "551d36",
};
/** The DER prefix of the OIDs of SHA-2 digests. RSA-PSS names its digest in parameters, and defaults to SHA-1. */
const sha2OidPrefix = "6086480165030402";

/** Returns the certificates of a PEM bundle. Like Go's `AppendCertsFromPEM`, it skips blocks that do not parse. */
export function parseBundle(pem: string): Certificate[] {
  const crypto = process.getBuiltinModule("node:crypto");
  const blocks = pem.matchAll(/-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----/g);
  return [...blocks].flatMap(([, body = ""]) => {
    try {
      return [parseCertificate(new crypto.X509Certificate(Buffer.from(body, "base64")))];
    } catch {
      return [];
    }
  });
}

/** Returns undefined for what Go does not parse either, which includes trailing bytes and a negative serial number. */
export function parseDerCertificate(der: Buffer): Certificate | undefined {
  try {
    const x509 = new (process.getBuiltinModule("node:crypto").X509Certificate)(der);
    return x509.raw.equals(der) && !x509.serialNumber.startsWith("-") ? parseCertificate(x509) : undefined;
  } catch {
    return undefined;
  }
}

/** Throws if an extension is malformed or repeated. */
export function parseCertificate(x509: X509Certificate): Certificate {
  const [signed, algorithm] = derChildren(decodeDer(x509.raw)[0]);
  const fields = derChildren(signed);
  const version = fields[0]?.tag === tags.version ? integer(derChildren(fields.shift())[0]!) + 1 : 1;
  const { values, critical } = readExtensions(fields.find(({ tag }) => tag === tags.extensions));

  const basicConstraints = derChildren(values.get(oids.basicConstraints));
  const pathLength = basicConstraints.find(({ tag }) => tag === tags.integer);
  // The first byte of a bit string counts its unused bits.
  const keyUsage = [...(values.get(oids.keyUsage)?.bytes.subarray(1) ?? [])];
  const nameConstraints = derChildren(values.get(oids.nameConstraints));
  const subtrees = (listTag: number): GeneralName[] =>
    derChildren(nameConstraints.find(({ tag }) => tag === listTag)).map(
      (subtree) => derChildren(subtree)[0]!,
    );
  const permittedNames = subtrees(tags.permitted);
  const excludedNames = subtrees(tags.excluded);
  const hasUnknownConstraint = [...permittedNames, ...excludedNames].some(
    ({ tag }) => !Object.values(nameTags).includes(tag),
  );
  return {
    x509,
    issuer: fields[2]!.bytes,
    subject: fields[4]!.bytes,
    version,
    isCa: values.has(oids.basicConstraints) ? basicConstraints.some(isTrue) : undefined,
    maxPathLength: pathLength === undefined ? Infinity : integer(pathLength),
    keyUsageAllowsSigning: !keyUsage.some(Boolean) || (keyUsage[0]! & keyCertSignBit) !== 0,
    hasWeakSignature:
      x509.signatureAlgorithm === "rsassaPss"
        ? derChildren(derChildren(algorithm)[1])[0]?.bytes.includes(sha2OidPrefix, 0, "hex") !== true
        : !/sha(256|384|512)|^ed(25519|448)$/i.test(x509.signatureAlgorithm ?? ""),
    hasUnknownCriticalExtension: critical.some((oid) =>
      oid === oids.nameConstraints ? hasUnknownConstraint : !Object.values(oids).includes(oid),
    ),
    alternativeNames: derChildren(values.get(oids.subjectAltName)),
    permittedNames,
    excludedNames,
  };
}

function readExtensions(field: DerValue | undefined) {
  const values = new Map<string, DerValue>();
  const critical: string[] = [];
  for (const parts of derChildren(derChildren(field)[0]).map(derChildren)) {
    const oid = parts[0]!.bytes.toString("hex");
    if (parts.some(isTrue)) critical.push(oid);
    if (!Object.values(oids).includes(oid)) continue;
    const [value] = derChildren(parts.at(-1));
    if (value === undefined || values.has(oid)) throw new Error("empty or duplicate extension");
    values.set(oid, value);
  }
  return { values, critical };
}

export function derChildren(value: DerValue | undefined): DerValue[] {
  return value === undefined ? [] : decodeDer(value.bytes);
}

/** Splits consecutive DER values. */
export function decodeDer(der: Buffer): DerValue[] {
  const values: DerValue[] = [];
  for (let offset = 0; offset < der.length;) {
    const first = der[offset + 1] ?? 0;
    const isShortForm = first < 0x80;
    const start = offset + 2 + (isShortForm ? 0 : first - 0x80);
    if (first === 0x80 || first > 0x86 || start > der.length) throw new Error("invalid DER length");
    const end = start + (isShortForm ? first : der.readUIntBE(offset + 2, first - 0x80));
    if (end > der.length) throw new Error("truncated DER value");
    values.push({ tag: der.readUInt8(offset), bytes: der.subarray(start, end) });
    offset = end;
  }
  return values;
}

export function encodeDer(tag: number, ...parts: Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const length: number[] = [];
  for (let rest = content.length; rest > 0; rest >>= 8) length.unshift(rest & 0xff);
  const header = content.length < 0x80 ? [content.length] : [0x80 + length.length, ...length];
  return Buffer.concat([Buffer.from([tag, ...header]), content]);
}

function integer({ bytes }: DerValue): number {
  return bytes.readIntBE(0, bytes.length);
}

function isTrue({ tag, bytes }: DerValue): boolean {
  return tag === tags.boolean && bytes.readUInt8(0) !== 0;
}
