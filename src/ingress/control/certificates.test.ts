import assert from "node:assert/strict";
import crypto from "node:crypto";
import { test } from "node:test";
import { createAuthority } from "#cluster/pki/certificates.ts";
import { derChildren, decodeDer } from "#lib/tls/certificate.ts";
import { isSlowToSign, parsePrivateKey } from "#lib/tls/private-key.ts";
import { keyPairOf, trustAnchorsIn } from "./certificates.ts";

const pair = await createAuthority("test", 1);
const key = crypto.createPrivateKey(pair.key);

function checkKeyPair(keyText: string | Buffer, chain = pair.certificate): string {
  const result = keyPairOf({ metadata: {}, data: { "tls.crt": chain, "tls.key": keyText.toString() } });
  return typeof result === "string" ? result : "valid";
}

test("keys that dictate their own parsing cost never reach OpenSSL", (t) => {
  const encryption = { format: "pem", cipher: "aes-128-cbc", passphrase: "" } as const;
  const encrypted = key.export({ type: "pkcs8", ...encryption }).toString();
  const dsa = crypto.generateKeyPairSync("dsa", { modulusLength: 1024, divisorLength: 160 }).privateKey;
  const parse = t.mock.method(crypto, "createPrivateKey");
  for (const text of [
    encrypted,
    encrypted.replaceAll("ENCRYPTED ", ""),
    encrypted.replaceAll("ENCRYPTED", "RSA"),
    key.export({ type: "sec1", ...encryption, passphrase: "secret" }),
    dsa.export({ type: "pkcs8", format: "pem" }),
  ])
    assert.match(checkKeyPair(text), /has no RSA, ECDSA or EdDSA key in tls.key, or the key is encrypted/);
  assert.equal(parse.mock.callCount(), 0);
  assert.equal(checkKeyPair(encrypted + pair.key), "valid");
  assert.equal(parse.mock.callCount(), 1);
});

test("a key is found after other blocks, and with CRLF line ends", () => {
  const sec1 = key.export({ type: "sec1", format: "pem" }).toString();
  assert.equal(checkKeyPair(`${pair.certificate}\n${sec1}`.replaceAll("\n", "\r\n")), "valid");
});

test("an RSA key with an oversized number counts as slow", () => {
  const rsa = crypto.generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
  assert.equal(isSlowToSign(rsa), false);
  assert.match(checkKeyPair(rsa.export({ type: "pkcs1", format: "pem" })), /does not match its key/);
  const numbers = derChildren(decodeDer(rsa.export({ type: "pkcs1", format: "der" }))[0]).map(
    ({ bytes }) => bytes,
  );
  const encode = (tag: number, bytes: Buffer) =>
    Buffer.from([
      tag,
      ...(bytes.length < 128 ? [] : [0x82, bytes.length >> 8]),
      bytes.length & 255,
      ...bytes,
    ]);
  // The modulus, the public exponent, a prime, and a prime's exponent.
  for (const [index, length] of [
    [1, 2048],
    [2, 200],
    [4, 200],
    [7, 200],
  ] as const) {
    const fields = numbers.with(index, Buffer.alloc(length, 127)).map((each) => encode(2, each));
    assert.equal(isSlowToSign(parsePrivateKey(encode(0x30, Buffer.concat(fields)))!), true);
  }
});

test("chains and CA bundles are limited in length", () => {
  assert.equal(checkKeyPair(pair.key, pair.certificate.repeat(32)), "valid");
  assert.match(checkKeyPair(pair.key, pair.certificate.repeat(33)), /more than 32 certificates/);
  assert.ok(trustAnchorsIn(pair.certificate.repeat(500)));
  assert.equal(trustAnchorsIn(pair.certificate.repeat(501)), undefined);
});
