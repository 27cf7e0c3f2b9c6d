/**
 * Issues the front-proxy client certificate, with which the API server authenticates to aggregated API servers
 * (request-header authentication). Its CA signs nothing else. The CA key is derived from the cluster CA key, which
 * every control-plane node and every backup has, so all nodes share it without distributing another secret.
 */
import { createECDH, createPrivateKey, hkdfSync, X509Certificate } from "node:crypto";
import { createAuthority, daysLeft, issueCertificate } from "./certificates.ts";
import type { KeyAndCertificate } from "./signing.ts";

const name = "front-proxy-client";
const authorityDays = 3650;
const leafDays = 365;
/** The CA and the client certificate are reissued when fewer days than this are left. */
const renewDays = 90;
/** The order of the P-256 group. */
const order = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/** Returns the API server's `frontProxy` option. `cluster` is the cluster CA. Certificates are issued on first use. */
export function createFrontProxy(cluster: KeyAndCertificate, nowMs: () => number) {
  const key = deriveKey(cluster.key);
  let leaf: Promise<KeyAndCertificate> | undefined;
  let leafDueMs = 0;
  const authority = (): Promise<KeyAndCertificate> =>
    createAuthority("trivet-front-proxy-ca", authorityDays, key);
  return {
    name,
    clientAuthority: cluster.certificate,
    /** Returns the front-proxy CA certificate: the `published` one if it is still usable, or else a new one. */
    async authority(published: string): Promise<string> {
      if (published !== "" && matchesKey(published, key) && daysLeft(published, nowMs()) > renewDays)
        return published;
      return (await authority()).certificate;
    },
    /** Returns the client certificate and its key. */
    identity(): Promise<KeyAndCertificate> {
      if (leaf === undefined || nowMs() > leafDueMs) {
        leafDueMs = nowMs() + (leafDays - renewDays) * 24 * 60 * 60 * 1000;
        const request = { commonName: name, hosts: [], usages: ["client" as const] };
        leaf = authority().then((issuer) =>
          issueCertificate(issuer, { ...request, validDays: leafDays }, nowMs()),
        );
        // The caller gets the failure, and the next call tries again.
        leaf.catch(() => (leaf = undefined));
      }
      return leaf;
    },
  };
}

/** Derives a private key (PKCS#8) deterministically from the cluster CA key. */
function deriveKey(clusterKey: string): string {
  const secret = createPrivateKey(clusterKey).export({ format: "der", type: "pkcs8" });
  // Use 16 more bytes than the order has, to avoid modulo bias (FIPS 186-5, A.2.1).
  const bytes = Buffer.from(hkdfSync("sha256", secret, "", "trivet front-proxy authority", 48));
  const scalar = (BigInt(`0x${bytes.toString("hex")}`) % (order - 1n)) + 1n;
  const d = Buffer.from(scalar.toString(16).padStart(64, "0"), "hex");
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(d);
  const point = curve.getPublicKey();
  const base64url = (part: Buffer): string => part.toString("base64url");
  const key = createPrivateKey({
    format: "jwk",
    key: {
      kty: "EC",
      crv: "P-256",
      d: base64url(d),
      x: base64url(point.subarray(1, 33)),
      y: base64url(point.subarray(33)),
    },
  });
  return key.export({ format: "pem", type: "pkcs8" }).toString();
}

function matchesKey(certificatePem: string, key: string): boolean {
  try {
    return new X509Certificate(certificatePem).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}
