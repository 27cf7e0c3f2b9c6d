import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultPolicy } from "./policy.ts";
import { parseCredentials } from "./s3/credentials.ts";
import type { BackupSettings } from "./settings.ts";
import { policyChanges, resolvePolicy } from "./settings.ts";

const environment = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "hu/sh+=" };
const credentials = { accessKeyId: "id", secretAccessKey: "hu/sh+=" };
const settings = { to: "s3://b/a//c/", s3Endpoint: "s3.eu-west-1.amazonaws.com" };
const policy = resolvePolicy(settings, defaultPolicy, environment);

test("derives region and addressing from the endpoint, and keeps omitted settings", () => {
  assert.partialDeepStrictEqual(policy.destination, {
    prefix: "a/c/",
    region: "eu-west-1",
    addressing: "virtual",
    credentials,
  });
  const other = { ...environment, AWS_SECRET_ACCESS_KEY: "other" };
  assert.deepEqual(policyChanges(policy, resolvePolicy({ keep: 3 }, policy, other), ""), [
    "backup retention: last=7,daily=7 -> last=3",
  ]);
  assert.deepEqual(policyChanges(policy, resolvePolicy(settings, policy, other), ""), [
    "backup S3 credentials: changed",
  ]);
});

test("errors for invalid settings contain no credentials", () => {
  for (const [given, message] of [
    [{ to: "s3://id:hush@b" }, /without host or credentials/],
    [{ to: "s3://b/../c" }, /s3:\/\/BUCKET/],
    [{ to: "ftp://id:hush@b" }, /absolute directory/],
    [{ to: "/b", s3Region: "r" }, /need a bucket/],
    [{ s3Endpoint: "https://id:hush@s3.test" }, /without path or credentials/],
    [{ s3Endpoint: "http://s3.test" }, /in the clear/],
    [{ s3Endpoint: "https://other.test" }, /needs credentials/],
    [{ s3CredentialsFile: "/no/file" }, /does not exist/],
    [{ s3CaFile: "/dev/null" }, /no certificate/],
    [{ s3Addressing: "dns" }, /"path" or "virtual"/],
  ] as const)
    assert.throws(
      () => resolvePolicy(given, policy, {}),
      (error: Error) => message.test(error.message) && !error.message.includes("hush"),
    );
});

test("parses credentials in the AWS and shell file formats", () => {
  for (const text of [
    "\uFEFFAWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=hu/sh+=",
    `# S3\nexport AWS_ACCESS_KEY_ID="id" # ours\nexport AWS_SECRET_ACCESS_KEY='hu/sh+='\n`,
    "[default]\naws_access_key_id = id\naws_secret_access_key = hu/sh+=\n[other]\naws_access_key_id = x\n",
  ])
    assert.deepEqual(parseCredentials(text, "f"), credentials);
  assert.throws(() => parseCredentials("AWS_ACCESS_KEY_ID=id", "f"), /f has no valid AWS_SECRET_ACCESS_KEY/);
  assert.throws(() => parseCredentials("[a]\nx=1\n[b]\nx=1", "f"), /no profile "default"/);
});

test("empty AWS variables count as unset", () => {
  const empty = { ...environment, AWS_ENDPOINT_URL: "", AWS_REGION: "" };
  assert.deepEqual(resolvePolicy({ to: settings.to }, policy, empty), policy);
  const { destination } = resolvePolicy({ to: "s3://b", s3Endpoint: "s3.test" }, defaultPolicy, empty);
  assert.partialDeepStrictEqual(destination, { region: "us-east-1" });
});

test("the permission to upload without a passphrase ends with the location, or with a passphrase", () => {
  const allowed = resolvePolicy({ unencrypted: true }, policy, environment);
  const after = (change: BackupSettings, current = allowed) =>
    resolvePolicy(change, current, { ...environment, AWS_SECRET_ACCESS_KEY: "new" }).unencrypted;
  assert.deepEqual([after({ keep: 3 }), after(settings)], [true, true]);
  for (const change of [{ to: "s3://other" }, { ...settings, s3Endpoint: "s3.test" }, { unencrypted: false }])
    assert.equal(after(change), undefined);
  assert.equal(after({}, { ...allowed, passphrase: "a long passphrase" }), undefined);
});
