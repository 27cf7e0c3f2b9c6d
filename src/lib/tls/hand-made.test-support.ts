/** Builds certificates and requests from DER, quickly and including those that no library would issue. */
import { generateKeyPairSync, sign } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { encodeDer as der } from "./certificate.ts";

const hex = (text: string): Buffer => Buffer.from(text, "hex");
const ed25519 = hex("300506032b6570");
const emptyName = der(0x30);
const issuer = generateKeyPairSync("ed25519");

export const caExtension: Buffer = hex("300f0603551d130101ff040530030101ff");

export function pemOf(content: Buffer, type = "CERTIFICATE"): string {
  return `-----BEGIN ${type}-----\n${content.toString("base64").replaceAll(/.{1,64}/g, "$&\n")}-----END ${type}-----\n`;
}

/** By default, the certificate has a new key, no names, the serial number 0, and both dates in the year 1. */
export function certificateDer(
  options: { key?: KeyObject; fromMs?: number; toMs?: number; serial?: number; extensions?: Buffer[] } = {},
): Buffer {
  const {
    key = generateKeyPairSync("ed25519").publicKey,
    fromMs,
    toMs,
    serial = 0,
    extensions = [],
  } = options;
  const time = (ms = Date.parse("0001-01-01T00:00:00Z")): Buffer =>
    der(0x18, Buffer.from(`${new Date(ms).toISOString().slice(0, 19).replaceAll(/\D/g, "")}Z`));
  const signed = der(
    0x30,
    hex("a003020102"),
    der(2, Buffer.from([serial])),
    ed25519,
    emptyName,
    der(0x30, time(fromMs), time(toMs)),
    emptyName,
    key.export({ type: "spki", format: "der" }),
    ...(extensions.length === 0 ? [] : [der(0xa3, der(0x30, ...extensions))]),
  );
  return der(0x30, signed, ed25519, der(3, hex("00"), sign(null, signed, issuer.privateKey)));
}

export function authorityPem(): string {
  return pemOf(certificateDer({ extensions: [caExtension] }));
}

/** Returns a critical subjectAltName extension. Each name has one of `nameTags`. */
export function namesExtension(...names: [tag: number, name: string][]): Buffer {
  const list = der(0x30, ...names.map(([tag, name]) => der(tag, Buffer.from(name))));
  return der(0x30, hex("0603551d110101ff"), der(4, list));
}

/** Returns a PKCS #10 request for a key of any type. */
export function requestDer(
  { publicKey, privateKey }: Record<"publicKey" | "privateKey", KeyObject>,
  subject = emptyName,
): Buffer {
  const algorithms: Record<string, Buffer> = {
    rsa: hex("300d06092a864886f70d01010b0500"),
    ec: hex("300a06082a8648ce3d040302"),
  };
  const algorithm = algorithms[publicKey.asymmetricKeyType!];
  const signed = der(
    0x30,
    hex("020100"),
    subject,
    publicKey.export({ type: "spki", format: "der" }),
    hex("a000"),
  );
  return der(
    0x30,
    signed,
    algorithm ?? ed25519,
    der(3, hex("00"), sign(algorithm ? "sha256" : null, signed, privateKey)),
  );
}
