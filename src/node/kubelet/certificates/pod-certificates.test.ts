import assert from "node:assert/strict";
import { X509Certificate, createPrivateKey } from "node:crypto";
import { readFileSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { requestForKey } from "#cluster/pki/signing.ts";
import { stubErrors } from "#apiserver/server/certificates/signing-requests.ts";
import { StatusError } from "#lib/base/errors.ts";
import { authorityPem } from "#lib/tls/hand-made.test-support.ts";
import { createKeyRequest } from "./key-request.ts";
import { TestNode } from "./node.test-support.ts";

const signer = { signerName: "pki.test/web", keyType: "ED25519" };
const source = {
  podCertificate: {
    ...signer,
    keyPath: "key",
    certificateChainPath: "tls/chain",
    credentialBundlePath: "both",
  },
};
const token = { serviceAccountToken: { path: "token" } };
const notIssued = ["credential bundle is not issued yet"];

/** Starts the pod with a certificate. */
async function start(node: TestNode): Promise<string> {
  await node.sync();
  const chain = await node.issue((await node.pending())[0]);
  assert.deepEqual(await node.sync(), []);
  return chain;
}

function statesOf({ metrics }: TestNode): string {
  return metrics
    .families()
    .flatMap(({ samples }) => samples.map(({ labels, value }) => `${labels!["state"]}=${value}`))
    .join();
}

test("each key type yields a stub that the API server accepts", async () => {
  for (const [keyType, details] of [
    ["RSA3072", "3072"],
    ["ECDSAP256", "prime256v1"],
    ["ECDSAP384", "secp384r1"],
    ["ECDSAP521", "secp521r1"],
    ["ED25519", "ed25519"],
  ] as const) {
    const { privateKey, stub } = await createKeyRequest(keyType, requestForKey);
    const { modulusLength, namedCurve = privateKey.asymmetricKeyType } = privateKey.asymmetricKeyDetails!;
    assert.deepEqual([String(modulusLength ?? namedCurve), stubErrors(stub)], [details, []]);
  }
});

test("a queued RSA key is not generated after its pod was removed", async () => {
  const removal = new AbortController();
  const [first, queued] = [
    createKeyRequest("RSA3072", requestForKey),
    createKeyRequest("RSA3072", requestForKey, removal.signal),
  ];
  removal.abort();
  await Promise.all([first, assert.rejects(queued, { name: "AbortError" })]);
});

test("a pod gets no key if it mounts more than 16 certificates", async () => {
  const sources = (length: number) =>
    Array.from({ length }, (_, index) => ({ podCertificate: { ...signer, keyPath: `key-${index}` } }));
  {
    using node = new TestNode(sources(16));
    assert.deepEqual([await node.sync(), (await node.pending()).length], [notIssued, 16]);
  }
  using node = new TestNode(sources(17));
  assert.deepEqual(await node.sync(), ["a pod can mount at most 16 podCertificate sources"]);
  assert.deepEqual(await node.pending(), []);
});

test("a pod's keys are generated one at a time, so that other pods get their turns", async () => {
  using node = new TestNode(["a", "b", "c"].map((keyPath) => ({ podCertificate: { ...signer, keyPath } })));
  await node.sync();
  assert.deepEqual([(await node.pending()).length, node.mostKeyJobs], [3, 1]);
});

test("each mounted source has its own request, and no file is written until all are issued", async () => {
  const userAnnotations = { "pki.test/role": "a" };
  const second = {
    podCertificate: { ...signer, keyPath: "second", maxExpirationSeconds: 3600, userAnnotations },
  };
  using node = new TestNode([source, second, token], { securityContext: { runAsUser: process.getuid!() } });
  assert.deepEqual([await node.sync(), await node.sync()], [notIssued, notIssued]);
  const [short, long, third] = (await node.pending()).sort(
    (a, b) => a.spec.maxExpirationSeconds! - b.spec.maxExpirationSeconds!,
  );
  assert.deepEqual(
    [short!.spec.maxExpirationSeconds, short!.spec.unverifiedUserAnnotations, third],
    [3600, userAnnotations, undefined],
  );
  assert.deepEqual(long!.metadata.ownerReferences, [
    { apiVersion: "v1", kind: "Pod", name: "web", uid: "u-1" },
  ]);
  const intermediate = authorityPem();
  const leaf = await node.issue(long, (chain) => `comment\n${chain}${intermediate}`.replaceAll("\n", "\r\n"));
  assert.deepEqual(
    [await node.sync(), node.read("token"), statesOf(node)],
    [notIssued, undefined, "fresh=1,not_yet_issued=1"],
  );
  await node.issue(short);
  assert.deepEqual([await node.sync(), node.wakeUps, node.events], [[], 2, []]);
  assert.deepEqual(
    [node.read("tls/chain"), node.read("both")],
    [leaf + intermediate, node.read("key") + leaf + intermediate],
  );
  assert.match(node.read("key")!, /^-----BEGIN PRIVATE KEY-----\n/);
  assert.notEqual(node.read("key"), node.read("second"));
  assert.equal(statSync(node.path("key")).mode & 0o777, 0o600);
});

test("a certificate is renewed when it is due, and is kept until the signer responds", async () => {
  using node = new TestNode([source]);
  const [first, key] = [await start(node), node.read("key")];
  await node.pass(34 * 60);
  assert.deepEqual(await node.pending(), []);
  await node.pass(2 * 60);
  assert.deepEqual([(await node.pending()).length, statesOf(node)], [1, "fresh=1"]);
  await node.pass(11 * 60);
  assert.equal(statesOf(node), "overdue_for_refresh=1");
  await node.pass(30 * 60);
  assert.deepEqual([await node.sync(), node.read("tls/chain"), statesOf(node)], [[], first, "expired=1"]);
  assert.deepEqual(node.events, [
    "Warning CertificateOverdueForRefresh PodCertificate refresh overdue",
    "Warning CertificateExpired PodCertificate expired",
  ]);
  const second = await node.issue((await node.pending())[0]);
  assert.deepEqual([await node.sync(), node.read("tls/chain"), statesOf(node)], [[], second, "fresh=1"]);
  assert.notEqual(node.read("key"), key);
});

test("a refusal is reported once and is final", async () => {
  for (const [type, verb] of [
    ["Denied", "was denied"],
    ["Failed", "failed"],
  ] as const) {
    using node = new TestNode([source]);
    await node.sync();
    const [request] = await node.pending();
    await node.refuse(request, type);
    node.api.remove("podcertificaterequests", `shop/${request!.metadata.name}`);
    await node.pass(20 * 60);
    const state = type.toLowerCase();
    assert.deepEqual(await node.sync(), [
      `PodCertificateRequest was permanently ${state}: reason="No" message="never"`,
    ]);
    assert.deepEqual(node.events, [
      `Warning ${type} PodCertificateRequest shop/${request!.metadata.name} ${verb}, reason="No", message="never"`,
    ]);
    assert.deepEqual([await node.pending(), statesOf(node)], [[], `${state}=1`]);
  }
});

test("a request that fails or is deleted is made again, with a new key", async () => {
  using node = new TestNode([source]);
  node.api.fault = ({ method }) =>
    method === "POST" ? new StatusError("ServiceUnavailable", "down") : undefined;
  await node.sync();
  node.api.fault = undefined;
  await node.pass(60);
  const [first] = await node.pending();
  node.api.remove("podcertificaterequests", `shop/${first!.metadata.name}`);
  await node.pass(10);
  const [second, third] = await node.pending();
  assert.notEqual(second!.spec.stubPKCS10Request, first!.spec.stubPKCS10Request);
  assert.equal(third, undefined);
});

test("retries of a rejected request generate no further keys", async () => {
  using node = new TestNode([source]);
  node.api.fault = ({ method }) => (method === "POST" ? new StatusError("Forbidden", "quota") : undefined);
  await node.sync();
  await node.pass(60);
  const stubs = node.output.flatMap((body) => /"stubPKCS10Request":"[^"]+"/.exec(body)?.[0] ?? []);
  assert.ok(stubs.length > 5);
  assert.equal(new Set(stubs).size, 1);
});

test("after a restart without a signer, the pod keeps its certificate and its token is still replaced", async () => {
  using node = new TestNode([source, token]);
  await start(node);
  const before = node.read("both");
  node.restart();
  node.token = "second";
  assert.deepEqual([await node.sync(), node.read("both"), node.read("token")], [[], before, "second"]);
  assert.equal((await node.pending()).length, 1);
  node.token = "third";
  await node.volumes.writeTokens(node.pod, []);
  assert.deepEqual([node.read("both"), node.read("token")], [before, "third"]);
});

test("a node has no watch before the first pod needs a certificate, or after the last", async () => {
  using plain = new TestNode([token]);
  assert.deepEqual([await plain.sync(), plain.api.requests], [[], []]);
  using node = new TestNode([source]);
  await node.sync();
  assert.equal(node.api.watchCount, 1);
  await node.volumes.remove(node.pod.metadata.uid);
  await node.issue((await node.pending())[0]);
  await node.pass(3600);
  assert.deepEqual([node.api.watchCount, await node.pending(), node.wakeUps, statesOf(node)], [0, [], 0, ""]);
});

test("in any order of events, the key matches the certificate, stays in the tmpfs, and is never lost", async () => {
  const steps = fc.array(
    fc.tuple(
      fc.constantFrom("issue", "issue", "issue", "refuse", "delete", "restart", "wait", "disconnect"),
      fc.nat(3),
    ),
    { minLength: 6, maxLength: 10 },
  );
  const keys = new Set<string>();
  const property = fc.property(steps, async (actions) => {
    using node = new TestNode([
      source,
      { downwardAPI: { items: [{ path: "name", fieldRef: { fieldPath: "metadata.name" } }] } },
    ]);
    let hasFiles = false;
    await node.sync();
    for (const [action, choice] of actions) {
      const pending = await node.pending();
      const request = pending[choice % pending.length];
      if (action === "restart") node.restart();
      else if (action === "wait") await node.pass(choice * 13 * 60);
      else if (action === "disconnect") node.api.breakWatches();
      else if (request && action === "issue") await node.issue(request);
      else if (request && action === "refuse") await node.refuse(request, "Denied");
      else if (request) node.api.remove("podcertificaterequests", `shop/${request.metadata.name}`);
      await node.sync();
      const key = node.read("key");
      hasFiles ||= key !== undefined;
      if (!hasFiles) continue;
      assert.ok(new X509Certificate(node.read("tls/chain")!).checkPrivateKey(createPrivateKey(key!)));
      assert.equal(node.read("both"), key! + node.read("tls/chain"));
      keys.add(key!);
    }
    const diskFiles = readdirSync(node.paths.dataDir, { recursive: true, withFileTypes: true })
      .filter((each) => each.isFile() && !each.parentPath.startsWith(`${node.paths.memory}/`))
      .map(({ parentPath, name }) => readFileSync(join(parentPath, name), "latin1"));
    const text = [...diskFiles, ...node.output, ...node.events].join("\n");
    const decoded = text.replaceAll(/[\w+/]{40,}/g, fromBase64);
    for (const key of keys) {
      const der = createPrivateKey(key).export({ type: "pkcs8", format: "der" });
      for (const each of [text, decoded])
        assert.ok(!each.includes("PRIVATE KEY") && !each.includes(der.subarray(-32).toString("latin1")));
    }
  });
  await fc.assert(property, { numRuns: 12 });
  assert.ok(keys.size > 0);
});

function fromBase64(text: string): string {
  return Buffer.from(text, "base64").toString("latin1");
}
