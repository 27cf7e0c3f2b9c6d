/**
 * Issues the certificates with which a test cluster starts. `cluster/pki` needs a second process with an X.509 library,
 * which would cost about as much time and memory as the whole control plane. All keys are ECDSA P-256.
 */
import { createHash, createPublicKey, generateKeyPairSync, randomBytes, sign } from "node:crypto";
import type { KeyObject } from "node:crypto";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";

export interface TestAuthority extends KeyAndCertificate {
  commonName: string;
}

const dayMs = 24 * 60 * 60 * 1000;
/** The DER encodings of object identifiers, without tag and length. */
const identifiers = {
  ecdsaWithSha256: "2a8648ce3d040302",
  commonName: "550403",
  organization: "55040a",
  subjectKeyId: "551d0e",
  keyUsage: "551d0f",
  alternativeNames: "551d11",
  basicConstraints: "551d13",
  authorityKeyId: "551d23",
  extendedKeyUsage: "551d25",
  serverAuth: "2b06010505070301",
  clientAuth: "2b06010505070302",
};

export function createTestAuthority(commonName: string): TestAuthority {
  const extensions = [
    extension("basicConstraints", sequence(derTrue()), true),
    // digitalSignature, keyCertSign and cRLSign
    extension("keyUsage", der(0x03, Buffer.of(1, 0x86)), true),
  ];
  return { ...issue(undefined, nameOf(commonName), extensions), commonName };
}

/** Returns a serving certificate for 127.0.0.1 and localhost. */
export function issueForLoopback(authority: TestAuthority, commonName: string): KeyAndCertificate {
  const names = sequence(der(0x87, Buffer.of(127, 0, 0, 1)), der(0x82, Buffer.from("localhost")));
  return issue(authority, nameOf(commonName), [...usage("serverAuth"), extension("alternativeNames", names)]);
}

export function issueForUser(authority: TestAuthority, user: string, group?: string): KeyAndCertificate {
  return issue(authority, nameOf(user, group), usage("clientAuth"));
}

/** Returns a private key in SEC 1 format, the only EC key format that the fabric8 Java client accepts. */
export function generateKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return privateKey.export({ format: "pem", type: "sec1" }).toString();
}

/** Encodes a certificate as in RFC 5280, section 4.1. It is self-signed if there is no authority. */
function issue(authority: TestAuthority | undefined, name: Buffer, extensions: Buffer[]): KeyAndCertificate {
  const key = generateKey();
  const publicKey = createPublicKey(key);
  const signingKey = authority?.key ?? key;
  const algorithm = sequence(identifier("ecdsaWithSha256"));
  const keyIds = [
    extension("subjectKeyId", der(0x04, keyIdOf(publicKey))),
    extension("authorityKeyId", sequence(der(0x80, keyIdOf(createPublicKey(signingKey))))),
  ];
  const content = sequence(
    der(0xa0, der(0x02, Buffer.of(2))),
    der(0x02, Buffer.of(1), randomBytes(15)),
    algorithm,
    authority === undefined ? name : nameOf(authority.commonName),
    sequence(time(Date.now() - dayMs), time(Date.now() + 365 * dayMs)),
    name,
    publicKey.export({ format: "der", type: "spki" }),
    der(0xa3, sequence(...extensions, ...keyIds)),
  );
  const signature = der(0x03, Buffer.of(0), sign("sha256", content, signingKey));
  const lines = sequence(content, algorithm, signature)
    .toString("base64")
    .replaceAll(/.{1,64}/g, "$&\n");
  return { key, certificate: `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n` };
}

function usage(purpose: "serverAuth" | "clientAuth"): Buffer[] {
  return [
    extension("basicConstraints", sequence(), true),
    // digitalSignature
    extension("keyUsage", der(0x03, Buffer.of(7, 0x80)), true),
    extension("extendedKeyUsage", sequence(identifier(purpose))),
  ];
}

/** Uses PrintableString, as `cluster/pki` does when it names this CA as an issuer. Go compares names byte by byte. */
function nameOf(commonName: string, organization?: string): Buffer {
  const part = (type: "commonName" | "organization", text: string): Buffer =>
    der(0x31, sequence(identifier(type), der(0x13, Buffer.from(text))));
  const organizations = organization === undefined ? [] : [part("organization", organization)];
  return sequence(...organizations, part("commonName", commonName));
}

/** Hashes the curve point, which is the last 65 bytes of the key. */
function keyIdOf(publicKey: KeyObject): Buffer {
  const point = publicKey.export({ format: "der", type: "spki" }).subarray(-65);
  return createHash("sha1").update(point).digest();
}

function time(timeMs: number): Buffer {
  const text = new Date(timeMs).toISOString().replaceAll(/[-:T]|\.\d+/g, "");
  return text < "2050" ? der(0x17, Buffer.from(text.slice(2))) : der(0x18, Buffer.from(text));
}

function extension(type: keyof typeof identifiers, value: Buffer, isCritical = false): Buffer {
  return sequence(identifier(type), ...(isCritical ? [derTrue()] : []), der(0x04, value));
}

function identifier(name: keyof typeof identifiers): Buffer {
  return der(0x06, Buffer.from(identifiers[name], "hex"));
}

function derTrue(): Buffer {
  return der(0x01, Buffer.of(0xff));
}

function sequence(...parts: Buffer[]): Buffer {
  return der(0x30, ...parts);
}

function der(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.of(tag, ...size), content]);
}
