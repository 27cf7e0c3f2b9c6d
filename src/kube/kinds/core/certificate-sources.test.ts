import assert from "node:assert/strict";
import { after, test } from "node:test";
import { encodeProtobuf } from "#apiserver/codec/protobuf-object.ts";
import { decodeProtobufBody } from "#apiserver/codec/protobuf.ts";
import { outcomeOf } from "#apiserver/server/certificates/api.test-support.ts";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { schemaNameOfKind } from "../protobuf.ts";
import { firstReferencedResource } from "./pod-references.ts";

const api = testServer();
after(() => api.close());
const signerName = "pki.test/web";
const certificate = { signerName, keyType: "ED25519", keyPath: "a" };

const podWith = (...sources: object[]) => ({
  metadata: { name: "p" },
  spec: { containers: [{ name: "c", image: "i" }], volumes: [{ name: "v", projected: { sources } }] },
});
const create = (...sources: object[]) =>
  jsonClient(api)("POST", "/api/v1/namespaces/default/podtemplates?dryRun=All", {
    metadata: { name: "p" },
    template: podWith(...sources),
  });
const errorsOf = async (...sources: object[]): Promise<string> =>
  outcomeOf(await create(...sources)).replaceAll(
    /template\S*projected(\.sources\[\d\]\.\w+)?/g,
    (_all, source) => (source ? "S" : "V"),
  );

test("validates a clusterTrustBundle source", async () => {
  const withoutPath = { clusterTrustBundle: { name: "a" } };
  assert.match(
    await errorsOf(withoutPath, withoutPath),
    /V: Invalid value: "": conflicting duplicate paths$/,
  );
  for (const [source, expected] of [
    [{ name: "X:y" }, /^201$/],
    [{ path: "" }, /^422 S: Required value: either name .*\nS.path: Required value$/],
    [
      { name: "a", signerName },
      /^422 S: Invalid value: {"Name":"a","SignerName":"pki.test\/web",.*only one of name and signerName may be used$/,
    ],
    [
      { name: "a", labelSelector: {} },
      /^422 S.labelSelector: Invalid value: {}: labelSelector must be unset/,
    ],
    [{ name: "x:y:Z" }, /^422 S.name: .*not a valid clustertrustbundlename: a lowercase/],
    [{ name: ":y" }, /without signer name must not have/],
    [{ name: "" }, /^422 S.name: Required value.*\nS.name: Invalid value/],
    [{ signerName: "" }, /^422 S.signerName: Required value: must be.*\nS.signerName: Required value$/],
    [{ signerName, labelSelector: { matchLabels: { "a b": "" } } }, /^422 S.labelSelector.matchLabels/],
    [{ name: "a", path: "..x" }, /^422 S.path: .*must not start with '..'$/],
    [{ name: "a", path: "taken" }, /^422 V: Invalid value: "taken": conflicting duplicate paths$/],
  ] as const) {
    const configMap = { name: "m", items: [{ key: "k", path: "taken" }] };
    assert.match(await errorsOf({ configMap }, { clusterTrustBundle: { path: "p", ...source } }), expected);
  }
});

test("validates a podCertificate source", async () => {
  assert.match(
    await errorsOf({ podCertificate: {} }),
    /^422 S.signerName: Required.*\nS.keyType: Unsupported value: "".*\nS: Required/,
  );
  for (const [change, expected] of [
    [{ maxExpirationSeconds: 7_862_400, userAnnotations: { "spiffe/path-overriding": "/a" } }, /^201$/],
    [{ maxExpirationSeconds: 3599 }, /must be >= 3600$/],
    [{ maxExpirationSeconds: 7_862_401 }, /must be <= 7862400$/],
    [{ maxExpirationSeconds: 86_401, signerName: "kubernetes.io/x" }, /must be <= 86400$/],
    [{ userAnnotations: { a: "" } }, /^422 S.userAnnotations: .*domain-prefixed/],
    [{ certificateChainPath: "a" }, /^422 V: Invalid value: "a": conflicting duplicate paths$/],
    [{ credentialBundlePath: "/b" }, /^422 S.credentialBundlePath: .*must be a relative path$/],
  ] as const)
    assert.match(await errorsOf({ podCertificate: { ...certificate, ...change } }), expected);
  const { warnings } = await create({ podCertificate: { ...certificate, certificateChainPath: "a/b" } });
  assert.match(
    warnings.join().replaceAll("\\", ""),
    /overlapping paths: "a" \(PodCertificate key\) with "a\/b" \(PodCertificate chain\)/,
  );
});

test("an empty selector, which selects all bundles, stays distinct from no selector", async () => {
  const sources = [
    { clusterTrustBundle: { signerName, path: "a", labelSelector: {} } },
    { clusterTrustBundle: { signerName, path: "b" } },
  ];
  const { template } = (await create(...sources)).body;
  assert.deepEqual(template.spec.volumes[0].projected.sources, sources);
  const decoded = decodeProtobufBody(
    encodeProtobuf({ apiVersion: "v1", kind: "Pod", ...template }),
    schemaNameOfKind,
  );
  assert.deepEqual((decoded as typeof template).spec.volumes[0].projected.sources, sources);
});

test("a mirror pod cannot have these sources", () => {
  assert.equal(firstReferencedResource(podWith({ podCertificate: certificate })), "podcertificates");
  assert.equal(firstReferencedResource(podWith({ clusterTrustBundle: {} })), "clustertrustbundles");
});
