/** Tests the files of `clusterTrustBundle` sources. Those of `podCertificate` sources are tested in `../certificates`. */
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { authorityPem } from "#lib/tls/hand-made.test-support.ts";
import { TestNode } from "../certificates/node.test-support.ts";
import { trustBundleText } from "../plan/certificate-files.ts";

const signerName = "pki.test/web";
const [a, b, c, d] = Array.from({ length: 4 }, authorityPem).sort() as [string, string, string, string];
const bundle = (name: string, trustBundle: string, live = "yes", signer = signerName) => ({
  metadata: { name, labels: { live } },
  spec: { signerName: signer, trustBundle },
});

test("sources select by name, or by signer and labels, and share one watch", async () => {
  const sources = [
    { path: "named", name: "two" },
    { path: "live", signerName, labelSelector: { matchLabels: { live: "yes" } } },
    { path: "all", signerName, labelSelector: {} },
    { path: "unselected", signerName, optional: true },
    { path: "missing", name: "missing", optional: true },
  ];
  using node = new TestNode(sources.map((clusterTrustBundle) => ({ clusterTrustBundle })));
  for (const each of [
    bundle("one", b + a),
    bundle("two", b + c, "no"),
    bundle("three", d, "yes", "pki.test/db"),
  ])
    node.api.put("clustertrustbundles", each);
  assert.deepEqual(await node.sync(), []);
  assert.deepEqual(
    sources.map(({ path }) => node.read(path)),
    [b + c, a + b, a + b + c, "", ""],
  );
  assert.deepEqual([statSync(node.path("missing")).mode & 0o777, node.api.watchCount], [0o644, 1]);
});

test("a required bundle blocks the start, and keeps its file but not the token when it disappears", async () => {
  using node = new TestNode([
    { clusterTrustBundle: { path: "named", name: "one" } },
    { clusterTrustBundle: { path: "all", signerName, labelSelector: {} } },
    { clusterTrustBundle: { path: "optional", name: "one", optional: true } },
    { serviceAccountToken: { path: "token" } },
  ]);
  const files = () => ["named", "all", "optional", "token"].map((path) => node.read(path));
  const missing = [
    '[while getting ClusterTrustBundle: clustertrustbundle.certificates.k8s.io "one" not found, combination of signerName and labelSelector matched zero ClusterTrustBundles]',
  ];
  assert.deepEqual([await node.sync(), node.read("token")], [missing, undefined]);
  for (const text of [a, b]) {
    node.api.put("clustertrustbundles", bundle("one", text));
    await node.pass(0);
    assert.deepEqual([await node.sync(), files()], [[], [text, text, text, "first"]]);
  }
  node.api.remove("clustertrustbundles", "one");
  node.token = "second";
  await node.pass(0);
  assert.deepEqual([await node.sync(), files()], [missing, [b, b, "", "second"]]);
  node.token = "third";
  await node.volumes.writeTokens(node.pod, []);
  assert.deepEqual(files(), [b, b, "", "third"]);
});

test("a restarted kubelet empties no optional file while it cannot list the bundles", async () => {
  using node = new TestNode([
    { clusterTrustBundle: { path: "ca", name: "one", optional: true } },
    { serviceAccountToken: { path: "token" } },
  ]);
  node.api.put("clustertrustbundles", bundle("one", a));
  await node.sync();
  node.api.fault = () => new StatusError("ServiceUnavailable", "down");
  node.restart();
  assert.deepEqual(await node.sync(), ["ClusterTrustBundle informer has not yet synced"]);
  await assert.rejects(node.volumes.writeTokens(node.pod, []));
  assert.equal((await node.volumes.prepare(node.pod, [])).failures.length, 1);
  assert.equal(node.read("ca"), a);
});

test("the file depends only on the set of certificates", async () => {
  const formats = [
    (pem: string) => pem,
    (pem: string) => `# comment\n${pem.replaceAll("\n", "\r\n")}`,
    (pem: string) => pem.replaceAll(/(?<=[^-])\n(?=[^-])/g, ""),
  ];
  const entry = fc.tuple(fc.constantFrom(a, b, c, d), fc.constantFrom(...formats));
  await fc.assert(
    fc.property(fc.array(fc.array(entry, { minLength: 1 }), { minLength: 1 }), (groups) => {
      const bundles = groups.map((group) => bundle("x", group.map(([pem, format]) => format(pem)).join("")));
      const expected = [a, b, c, d].filter((each) => groups.flat().some(([pem]) => pem === each));
      assert.equal(trustBundleText({ path: "p", signerName, labelSelector: {} }, bundles), expected.join(""));
    }),
  );
});
