/** Tests support bundles and certificate lists on a stopped node. The node has real keys, which must not leak. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { extract } from "tar-stream";
import { authorityWarnings, listCertificates, renewCertificates } from "./certificates.ts";
import { createSuccessor } from "#cluster/pki/authorities.ts";
import { readAuthorities, writeKeyState } from "#cluster/pki/key-state.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { certificateTable } from "#cli/status/inspect.ts";
import { redactSecrets } from "./redact.ts";
import { writeSupportBundle } from "./support-bundle.ts";

const dayMs = 24 * 60 * 60 * 1000;

test("the bundle contains the available data, notes missing data, and has no secrets", async (t) => {
  const { dataDir, context } = await stoppedNode(t);
  const key = readFileSync(join(dataDir, "pki", "ca.key"), "utf8");
  mkdirSync(join(dataDir, "replica"));
  writeFileSync(join(dataDir, "trivet.log"), `{"msg":"first"}\n${key}{"msg":"password=hunter22"}\n`);
  mkdirSync(join(dataDir, "storage", "pvc-1"), { recursive: true });
  writeFileSync(join(dataDir, "storage", "pvc-1", "copy.json"), '{"secret":"5ec2e75ec2e7"}');
  const output = join(dataDir, "report.tar.gz");
  assert.equal((await writeSupportBundle(context, dataDir, output)).path, output);
  const files = await unpack(readFileSync(output));
  assert.match(files.get("versions.txt") ?? "", /^trivet 1\.2\.3/);
  assert.match(files.get("status.json") ?? "", /^not available: /);
  assert.match(files.get("trivet.log") ?? "", /first/);
  assert.match(files.get("memory.txt") ?? "", /MemTotal/);
  assert.equal((JSON.parse(files.get("node.json") ?? "") as { name: string }).name, "n1");
  assert.match(files.get("drbd.txt") ?? "", /^version: |not loaded/);
  const all = [...files.values()].join("\n");
  assert.doesNotMatch(all, /PRIVATE KEY|hunter22|5ec2e75ec2e7/);
  assert.ok(!all.includes(key.split("\n")[1] ?? ""), "the bundle contains part of a key");
  await assert.rejects(writeSupportBundle(context, dataDir, output), /already exists: choose another name/);
});

test("the bundle has no key of either generation, even if the key file was logged", async (t) => {
  const { dataDir, context } = await stoppedNode(t);
  const old = readAuthorities(dataDir);
  const generations = [old, await createSuccessor(old, Date.now())];
  writeKeyState(dataDir, { position: { generation: 2, phase: "sign", isImmediate: false }, generations });
  writeFileSync(join(dataDir, "trivet.log"), readFileSync(join(dataDir, "pki", "keys.json")));
  writeFileSync(join(dataDir, "pki", "unknown.json"), "5ec2e75ec2e7");
  const { path } = await writeSupportBundle(context, dataDir, join(dataDir, "report.tar.gz"));
  const all = [...(await unpack(readFileSync(path))).values()].join("\n");
  assert.match(all, /trivet-ca-2/);
  assert.doesNotMatch(all, /5ec2e75ec2e7/);
  for (const { cluster, peer, serviceAccountKey } of generations)
    for (const key of [cluster.key, peer.key, serviceAccountKey])
      assert.ok(!all.includes(key.split("\n")[2]!));
});

test("certificates are listed with their expiry dates", async (t) => {
  const { dataDir } = await stoppedNode(t);
  const nowMs = Date.now();
  const found = listCertificates(dataDir, nowMs + 100 * dayMs);
  assert.deepEqual(
    found.map(({ file, isAuthority }) => [file, isAuthority]),
    [
      ["pki/admin.crt", false],
      ["pki/agent.crt", false],
      ["pki/api-client.crt", false],
      ["pki/api-server.crt", false],
      ["pki/ca.crt", true],
      ["pki/peer-ca.crt", true],
      ["pki/peer.crt", false],
    ],
  );
  assert.equal(found.find(({ file }) => file === "pki/peer.crt")?.daysLeft, 264);

  assert.match(
    certificateTable(listCertificates(dataDir, nowMs)),
    /pki\/agent\.crt +system:node:n1 +\d{4}-\d\d-\d\d +36[45] +90 days before/,
  );
  assert.deepEqual(authorityWarnings(dataDir, nowMs), []);
  assert.match(
    authorityWarnings(dataDir, nowMs + 3400 * dayMs).join(),
    /pki\/ca\.crt expires in .*trivet rotate-keys/,
  );
  await assert.rejects(renewCertificates(dataDir), /trivet up|start/);
  writeFileSync(join(dataDir, "pki", "agent.crt"), "nonsense");
  assert.throws(() => listCertificates(dataDir, nowMs), /agent\.crt is corrupt/);
});

test("redaction removes secrets and leaves other text unchanged", () => {
  const line = `{"level":30,"node":"n1","revision":12345678,"msg":"token reviewed","id":"00000000000000c1"}`;
  assert.equal(redactSecrets(line), line);
  assert.equal(
    redactSecrets("join 10.0.0.1:16443/0123abcd.0123456789abcdef0123456789abcdef/ff"),
    "join 10.0.0.1:16443/0123abcd.(a secret)/ff",
  );
  assert.equal(redactSecrets("Authorization: Bearer abcdefghijkl"), "Authorization: Bearer (a secret)");
  assert.equal(redactSecrets("https://me:pass@example.org"), "https://me:(a password)@example.org");
  assert.equal(redactSecrets("got eyJhbGciOiJSUzI1.eyJpc3MiOiJrdWIi.c2lnbmF0dXJl"), "got (a token)");
});

test("redaction covers every kind of proxy URL, and names that only end in a secret's name", () => {
  for (const text of [
    "socks5://me:hunter22@proxy.example:1080",
    "DB_PASSWORD=hunter22",
    "AWS_SECRET_ACCESS_KEY=hunter22",
    "GET https://registry.example/v2?access_token=hunter22",
    '{"sessionToken":"hunter22"}',
    '{"passphrase":"hunter22"}',
    String.raw`{"error":"unexpected {\"password\":\"hunter22\"}"}`,
  ])
    assert.doesNotMatch(redactSecrets(text), /hunter22/);
});

async function unpack(archive: Buffer): Promise<Map<string, string>> {
  const files = new Map<string, string>();
  const tar = extract();
  tar.end(gunzipSync(archive));
  for await (const entry of tar) {
    files.set(
      entry.header.name.replace(/^[^/]+\//, ""),
      Buffer.concat(await Array.fromAsync(entry as AsyncIterable<Buffer>)).toString(),
    );
  }
  return files;
}
