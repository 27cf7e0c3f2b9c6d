/** Parses and validates users' certificates, so that no proxy receives a certificate that it cannot load. */
import { X509Certificate } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { createSecureContext } from "node:tls";
import { errorMessage } from "#lib/base/errors.ts";
import { parseBundle } from "#lib/tls/certificate.ts";
import { isSlowToSign, maxRsaBits, parsePrivateKey } from "#lib/tls/private-key.ts";
import type { KeyPair, Objects } from "../plan/view.ts";

export interface DatedKeyPair extends KeyPair {
  notBeforeMs: number;
  notAfterMs: number;
}

const maxChainLength = 32;
/** About three times the number of public CAs. */
const maxBundleLength = 500;

const keyPairCache = new WeakMap<Objects["Secret"], DatedKeyPair | string>();

/** Returns the Secret's key pair, or an error text that continues a sentence starting with the Secret's name. */
export function keyPairOf(secret: Objects["Secret"]): DatedKeyPair | string {
  return keyPairCache.getOrInsertComputed(secret, ({ data = {} }) => {
    if (blocksIn(data["tls.crt"] ?? "").length > maxChainLength)
      return `has more than ${maxChainLength} certificates in tls.crt`;
    const chain = certificatesIn(data["tls.crt"] ?? "");
    if (chain === undefined) return "has no certificate in tls.crt";
    const privateKey = privateKeyIn(data["tls.key"] ?? "");
    if (privateKey === undefined) return "has no RSA, ECDSA or EdDSA key in tls.key, or the key is encrypted";
    if (isSlowToSign(privateKey))
      return `has an RSA key with more than ${maxRsaBits} bits, more than two primes, or oversized parameters`;
    const leaf = new X509Certificate(chain);
    if (!leaf.checkPrivateKey(privateKey)) return "has a certificate that does not match its key";
    if (!blocksIn(chain).every((each) => usesCommonAlgorithms(new X509Certificate(each))))
      return "has a certificate whose algorithm is not RSA, ECDSA with a NIST curve, or EdDSA";
    const key = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
    try {
      createSecureContext({ cert: chain, key });
    } catch (error) {
      return `has a certificate that OpenSSL rejects (${errorMessage(error).split(":").at(-1)})`;
    }
    const [notBeforeMs, notAfterMs] = [Date.parse(leaf.validFrom), Date.parse(leaf.validTo)];
    if (Number.isNaN(notBeforeMs + notAfterMs)) return "has a certificate with an invalid validity period";
    const names = (leaf.subjectAltName ?? "").matchAll(/(?<=^|, )DNS:([\w*.-]+)(?=$|, )/g);
    return {
      chain,
      key,
      notBeforeMs,
      notAfterMs,
      hostnames: [...names].map(([, name = ""]) => name.toLowerCase()),
    };
  });
}

/** The DER of OpenSSL's trust settings that make a certificate an anchor for server authentication. */
const trustedForServers = Buffer.from("300c300a06082b06010505070301", "hex");

/** Converts a CA bundle for nginx, whose chains end at an intermediate CA only if that is marked as trusted. */
export function trustAnchorsIn(text: string): string | undefined {
  if (blocksIn(text).length > maxBundleLength) return undefined;
  const blocks = parseBundle(text).map(({ x509, isCa, subject, issuer }) => {
    if (isCa !== true || subject.equals(issuer)) return x509.toString();
    const lines = Buffer.concat([x509.raw, trustedForServers])
      .toString("base64")
      .replaceAll(/.{1,64}/g, "$&\n");
    return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`;
  });
  return blocks.join("") || undefined;
}

function certificatesIn(text: string): string | undefined {
  try {
    return (
      blocksIn(text)
        .map((each) => new X509Certificate(each).toString())
        .join("") || undefined
    );
  } catch {
    return undefined;
  }
}

function blocksIn(text: string): string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [];
}

/**
 * The OpenSSL in Node.js may support more algorithms than the OpenSSL in nginx, and a single certificate that fails to
 * load makes nginx reject its whole configuration.
 */
function usesCommonAlgorithms(certificate: X509Certificate): boolean {
  try {
    const { asymmetricKeyType: type, asymmetricKeyDetails: details } = certificate.publicKey;
    return (
      /^(rsa|ed25519|ed448|prime256v1|secp384r1|secp521r1)/.test(details?.namedCurve ?? type ?? "") &&
      /^(sha\d+WithRSA|rsassaPss|ecdsa-with-SHA|ED(25519|448))/i.test(certificate.signatureAlgorithm ?? "")
    );
  } catch {
    return false;
  }
}

/** The pattern skips encrypted keys, because they have a different PEM label or PEM headers. */
function privateKeyIn(text: string): KeyObject | undefined {
  const body = /-----BEGIN (?:RSA |EC )?PRIVATE KEY-----([^-]*)-----END /.exec(text)?.[1];
  return body === undefined ? undefined : parsePrivateKey(Buffer.from(body, "base64"));
}
