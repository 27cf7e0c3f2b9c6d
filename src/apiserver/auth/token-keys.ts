/** Identifies the keys that sign service account tokens. */
import { createPublicKey, hash } from "node:crypto";
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";

const headerSchema = v.object({ kid: v.string() });

/** Returns the JWK thumbprint (RFC 7638) of a public or private key. */
export function keyIdOf(pem: string): string {
  const jwk = createPublicKey(pem).export({ format: "jwk" });
  return hash("sha256", JSON.stringify(jwk, Object.keys(jwk).sort()), "base64url");
}

/** Returns the key ID in a token's header, without verifying the token. */
export function claimedKeyId(token: string): string | undefined {
  const [header = ""] = token.split(".", 1);
  return tryParseJson(headerSchema, Buffer.from(header, "base64url"))?.kid;
}
