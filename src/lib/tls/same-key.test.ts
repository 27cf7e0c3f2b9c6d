import assert from "node:assert/strict";
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { test } from "node:test";
import { isSameKey } from "./same-key.ts";

test("a key equals only itself, and no comparison fails OpenSSL's next caller", () => {
  const pairs = [
    ...["P-256", "P-256", "P-384"].map((namedCurve) => generateKeyPairSync("ec", { namedCurve })),
    generateKeyPairSync("rsa", { modulusLength: 1024 }),
    generateKeyPairSync("ed25519"),
  ];
  const pem = pairs[0]!.privateKey.export({ format: "pem", type: "pkcs8" });
  for (const left of pairs)
    for (const right of pairs) {
      assert.equal(isSameKey(left.publicKey, right.publicKey), left === right);
      createPrivateKey(pem);
    }
});
