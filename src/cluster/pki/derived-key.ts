/** Derives the keys of further CAs from one of the cluster's keys, so that they need to be neither stored nor distributed. */
import { createECDH, createPrivateKey, hkdfSync, X509Certificate } from "node:crypto";

/** The order of the P-256 group. */
const order = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/** Returns a P-256 private key (PKCS#8). */
export function deriveKey(clusterKey: string, name: "front-proxy" | "etcd" | "pod"): string {
  const secret = createPrivateKey(clusterKey).export({ format: "der", type: "pkcs8" });
  // Use 16 more bytes than the order has, to avoid modulo bias (FIPS 186-5, A.2.1).
  const bytes = Buffer.from(hkdfSync("sha256", secret, "", `trivet ${name} authority`, 48));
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

export function matchesKey(certificatePem: string, key: string): boolean {
  try {
    return new X509Certificate(certificatePem).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}
