import assert from "node:assert/strict";
import { generateKeyPairSync, sign } from "node:crypto";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { readRequest } from "#cluster/pki/signing.ts";
import { pemOf } from "#control-plane/controllers/access/certificate-request.ts";
import { certificateSigningRequests } from "#kube/kinds/resources.ts";
import type { CertificateSigningRequest } from "#kube/kinds/resources.ts";
import { subjectValues } from "./request-subject.ts";

const keys = generateKeyPairSync("ec", { namedCurve: "P-256" });
const hex = (text: string): Buffer => Buffer.from(text, "hex");

function der(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const header = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length];
  return Buffer.concat([Buffer.from([tag, ...header]), content]);
}

/** Returns a signed request whose subject has one attribute, by default an organization. */
function requestWith(value: Buffer, oid = hex("060355040a")): string {
  const subject = der(0x30, der(0x31, der(0x30, oid, value)));
  const publicKey = keys.publicKey.export({ format: "der", type: "spki" });
  const signed = der(0x30, hex("020100"), subject, publicKey, hex("a000"));
  const signature = der(3, hex("00"), sign("sha256", signed, keys.privateKey));
  const content = der(0x30, signed, hex("300a06082a8648ce3d040302"), signature).toString("base64");
  return `-----BEGIN CERTIFICATE REQUEST-----\n${content}\n-----END CERTIFICATE REQUEST-----\n`;
}

function utf32(text: string, plane: number): Buffer {
  return Buffer.from([...Buffer.from(text)].flatMap((byte) => [0, plane, 0, byte]));
}

function readable(text: string): Record<string, string> {
  const bytes = Buffer.from(text);
  return {
    UTF8String: requestWith(der(12, bytes)),
    PrintableString: requestWith(der(19, bytes)),
    TeletexString: requestWith(der(20, bytes)),
    IA5String: requestWith(der(22, bytes)),
    BMPString: requestWith(der(30, Buffer.from(text, "utf16le").swap16())),
    "a long length": requestWith(Buffer.concat([Buffer.from([12, 0x81, bytes.length]), bytes])),
  };
}

function ambiguous(text: string): Record<string, string> {
  const bytes = Buffer.from(text);
  return {
    UniversalString: requestWith(der(28, utf32(text, 0))),
    "characters that the signer truncates": requestWith(der(28, utf32(text, 1))),
    "a padded OID": requestWith(der(12, bytes), hex("06045504800a")),
    "a long tag": requestWith(Buffer.concat([hex("1f"), der(12, bytes)])),
    "a constructed string": requestWith(der(0x2c, der(12, bytes))),
  };
}

test("no encoding of system:masters is admitted for the client signer", async () => {
  const { client } = new TestApi();
  const outcomeOf = (pem: string): Promise<string> => {
    const signerName = "kubernetes.io/kube-apiserver-client";
    const spec = { request: btoa(pem), signerName, usages: ["client auth"] };
    return client.create(certificateSigningRequests, { metadata: { generateName: "r" }, spec }).then(
      () => "admitted",
      (error: { reason: string }) => error.reason,
    );
  };
  const masters = { ...readable("system:masters"), ...ambiguous("system:masters") };
  const unrefused: string[] = [];
  for (const [name, pem] of Object.entries(masters))
    if ((await outcomeOf(pem)) !== "Forbidden") unrefused.push(name);
  assert.deepEqual(unrefused, []);
  for (const [name, pem] of Object.entries(readable("team")))
    assert.equal(await outcomeOf(pem), "admitted", name);
});

test("admission reads the subject that the signer reads, or none", async () => {
  for (const [name, pem] of Object.entries({
    ...readable("team"),
    long: readable("é".repeat(99))["UTF8String"]!,
  }))
    assert.deepEqual(subjectValues(btoa(pem), "organization"), (await readRequest(pem)).organizations, name);
  for (const [name, pem] of Object.entries(ambiguous("team")))
    assert.equal(subjectValues(btoa(pem), "commonName"), undefined, name);
});

test("a block that admission does not read does not reach the signer", async () => {
  const hidden = requestWith(der(12, Buffer.from("system:masters"))).replaceAll("CERTIFICATE REQUEST", "X");
  const request = btoa(`x${hidden}${requestWith(der(12, Buffer.from("team")))}`);
  assert.deepEqual(subjectValues(request, "organization"), ["team"]);
  const signed = await readRequest(pemOf({ spec: { request } } as CertificateSigningRequest));
  assert.deepEqual(signed.organizations, ["team"]);
});
