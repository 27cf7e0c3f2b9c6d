import assert from "node:assert/strict";
import { test } from "node:test";
import { certificateSigningRequest } from "#kube/kinds/certificates/certificate-signing-request.ts";
import { subjectValues } from "#apiserver/admission/request-subject.ts";
import { withRequestVerification } from "./signing-requests.ts";

/** The base64 content of requests for "CN=a" from `openssl req`. */
const requests = {
  ecdsa: `
MIHGMG4CAQAwDDEKMAgGA1UEAwwBYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IA
BKTFSTdv/3J1ukJDR3352pY5Vc9W6qwmrjsGPW0vfT2ez4a3gM6/rpLLlym3J+ay
nspEbo3I1qox/JbgJR50vSSgADAKBggqhkjOPQQDAgNIADBFAiB3TseWLAQznIxi
npSM/ewWUwI1SXCiosNThmnGArwFPgIhAKA8Y5vjEBY0mil1tVcSDIwuqwyedgM8
MlPdNHo2HBl7`,
  ed25519: `
MIGLMD8CAQAwDDEKMAgGA1UEAwwBYTAqMAUGAytlcAMhAMtDRHw9jaw359QMjduq
uQ6UFdFTrmz72Io83QDxamHCoAAwBQYDK2VwA0EAMrnBqHzer96ozjvNZMXQmV5M
sVhZNT3DSIbXurBQKZktWiVptySN95mNbrA1NpdmDK6yl7l/1KV10mDwUAX1AQ==`,
  rsaPss: `
MIIChTCCATkCAQAwDDEKMAgGA1UEAwwBYTCCASIwDQYJKoZIhvcNAQEBBQADggEP
ADCCAQoCggEBALn4DiSqqJWfLu4HzjxRYHC7WI7vKBfWhQcwQg4ySGCfVWhyiR6Y
x5S6GOnygw48G7zKtMhU+t0b4kfPHFfmMB1G28/HA71DPOrFSMtCoMErD7XIB6s7
WJsT/dawZwfYDimdUnRnIwgTikWm/kLnHykZ32IE3Zszu6AGQDtY09pD806xlo3U
o4NFg7J6n7daPrhvcxepoVlHBatOYw2xg5iII4IQtnFhBzgEpWvoRKlRQxy4eOSO
peYPU85W1gfMPmtbENlEQLDRtsp7kee44G2X4vBc+djvWfnDyQBTZ/9s5i75UcPk
exwHmuJwjQMNRvjQm1iYAc3M8ErRhBdx58sCAwEAAaAAMEEGCSqGSIb3DQEBCjA0
oA8wDQYJYIZIAWUDBAIBBQChHDAaBgkqhkiG9w0BAQgwDQYJYIZIAWUDBAIBBQCi
AwIBIAOCAQEAo/g9dTQqaLrICdUJwnf17+tJhRW7rcw/AP0Eo246r6AwxT7h+I1u
msGSZ4dA5WtlMlMhnBDK8hB55koatZQMd3BXJtM/g/eXcHkj7LQd1DclQsD9dLSA
ZLtu7KQe/uNkoXtkmtULJzA1HafGGMWWrEHbsmDRhrMfp5I+E4acDEz5E0Ulz8s/
1xNOXWLGd7vdt/+q4H7LVYCVzeIIVNXZVzyOKCJ9H8CVM3b+FjWcbm3NW6QQBrh8
VdijqHm996wn3I5ntxjUhvDv+hYo4/ew1qhKvqiifyB31sgPkeATa2a+oOIGIbr/
SfIF2osZVzuFWuJ9va7y9WfxJ79jygzZBg==`,
};
const der = Buffer.from(requests.ecdsa, "base64");

function pemOf(bytes: Buffer, type = "CERTIFICATE REQUEST"): string {
  return `-----BEGIN ${type}-----\n${bytes.toString("base64")}\n-----END ${type}-----\n`;
}

function errorsOf(pem: string): string {
  const spec = { request: btoa(pem), signerName: "example.com/a", usages: ["any"] };
  const errors = withRequestVerification(certificateSigningRequest).validate!({ metadata: {}, spec });
  return errors.map(({ message }) => message).join();
}

test("a request must be signed by its own key", () => {
  for (const content of Object.values(requests)) {
    const bytes = Buffer.from(content, "base64");
    assert.equal(errorsOf(pemOf(bytes)), "");
    bytes[bytes.length - 1]! ^= 1;
    assert.match(errorsOf(pemOf(bytes)), /verification (failure|error)$/);
  }
});

test("the first PEM block must hold exactly one request", () => {
  const pem = pemOf(der);
  for (const each of [`text\n${pem}`, pem + pemOf(der, "X"), pem.replaceAll("\n", "\r\n")])
    assert.equal(errorsOf(each), "");
  for (const each of [`text${pem}`, pemOf(der, "X") + pem, pem.replaceAll("\n", ""), pem.slice(0, -10)])
    assert.match(errorsOf(each), /PEM block type must be CERTIFICATE REQUEST$/);
  assert.match(errorsOf(pemOf(Buffer.concat([der, Buffer.alloc(2)]))), /trailing data$/);
  for (let length = 0; length < der.length; length++)
    assert.notEqual(errorsOf(pemOf(der.subarray(0, length))), "");
});

test("admission finds the subject of a request whose PEM block has a header", () => {
  assert.deepEqual(subjectValues(btoa(pemOf(der).replace("\n", "\nA: b\n\n")), "commonName"), ["a"]);
});

/** A request for "O=team", whose value is a BMPString. */
const bmpRequest = Buffer.from(
  `
MIGSMEYCAQAwEzERMA8GA1UECh4IAHQAZQBhAG0wKjAFBgMrZXADIQClZI4Qn3qM
qp27fH3mXsbHZT8fNJ5H+s2aVudetImqq6AAMAUGAytlcANBADau5AiJvY+7RoKx
Bgi9VW82d5ao2N8VMnQae5N/I1E/v64JqC6MmjrtJ5dfwDvU73+cxgbP1RiNytZS
lOulggQ=`,
  "base64",
);

test("admission reads a subject in any string type that validation accepts", () => {
  assert.equal(errorsOf(pemOf(bmpRequest)), "");
  assert.deepEqual(subjectValues(btoa(pemOf(bmpRequest)), "organization"), ["team"]);
});
