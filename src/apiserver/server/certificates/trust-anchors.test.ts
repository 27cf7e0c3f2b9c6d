/** Tests ClusterTrustBundles through the API: validation, tables, selectors and permissions. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { authorityPem, caExtension, certificateDer, pemOf } from "#lib/tls/hand-made.test-support.ts";
import { jsonClient, testServer } from "../server.test-support.ts";
import { grant, outcomeOf, tableCells } from "./api.test-support.ts";

const api = testServer();
after(() => api.close());
const send = jsonClient(api);
const path = "/apis/certificates.k8s.io/v1/clustertrustbundles";
const web = "pki.test/web";
const [a, b] = [authorityPem(), authorityPem()];
const leaf = pemOf(certificateDer());

const bundle = (name: string, signerName?: string, trustBundle = a) => ({
  metadata: { name },
  spec: { signerName, trustBundle },
});
const tryCreate = async (object: object): Promise<string> =>
  outcomeOf(await send("POST", `${path}?dryRun=All`, object));

test("the name of a bundle starts with its signer's", async () => {
  for (const [name, signer, expected] of [
    ["roots", undefined, /^201$/],
    [`pki.test:web:${"a".repeat(253)}`, web, /^201$/],
    [`pki.test:web:${"a".repeat(254)}`, web, /no more than 253/],
    ["a:b", undefined, /without signer name must not have ":"/],
    ["v1", web, /for signerName pki.test\/web must be named with prefix pki.test:web:$/],
    ["pki.test:web:", web, /RFC 1123 subdomain/],
    ["pki.test:web:a:b", web, /RFC 1123 subdomain/],
    ["web:x", "web", /^422 spec.signerName: .* must be a fully qualified domain [^\n]*$/],
  ] as const)
    assert.match(await tryCreate(bundle(name, signer)), expected);
  assert.equal(await tryCreate({ ...bundle("", web), metadata: { generateName: "pki.test:web:g-" } }), "201");
});

test("a bundle holds only distinct CA certificates", async () => {
  const der = certificateDer({ extensions: [caExtension] });
  const signsOnlyData = Buffer.from("300e0603551d0f0101ff040403020780", "hex");
  const none = ["at least one trust anchor must be provided"];
  const unparsed = ["entry 0 does not parse as X.509"];
  const cases: [string, string[]][] = [
    [`# comment\n${a.replaceAll("\n", "\r\n")}${b.trimEnd()}`, []],
    [pemOf(certificateDer({ extensions: [caExtension, signsOnlyData] })), []],
    [a.padEnd(1024 * 1024, "x"), []],
    ["", none],
    [` ${a}`, none],
    [
      a + pemOf(der, "PRIVATE KEY") + leaf,
      ["entry 1 has bad block type: PRIVATE KEY", "entry 2 does not have the CA bit set"],
    ],
    [a.replace("\n", "\nKey: value\n"), ["entry 0 has PEM block headers"]],
    [pemOf(Buffer.alloc(3)), unparsed],
    [pemOf(Buffer.concat([der, Buffer.alloc(1)])), unparsed],
    [pemOf(certificateDer({ extensions: [caExtension], serial: 0xff })), unparsed],
    [a + b + a, ["duplicate trust anchor (indices [0 2])"]],
    [a + a + leaf, ["entry 2 does not have the CA bit set"]],
  ];
  for (const [text, problems] of cases) {
    const errors = problems.map((each) => `spec.trustBundle: Invalid value: "<value omitted>": ${each}`);
    assert.equal(
      await tryCreate(bundle("x", undefined, text)),
      errors.length === 0 ? "201" : `422 ${errors.join("\n")}`,
    );
  }
  assert.match(
    await tryCreate(bundle("x", undefined, a.padEnd(1024 * 1024 + 1, "x"))),
    /^422 spec.trustBundle: Too long/,
  );
});

test("a bundle is stored as sent, can be selected by its signer, and keeps that signer", async () => {
  const text = `# comment\n${a.replaceAll("\n", "\r\n")}`;
  const { body } = await send("POST", path, bundle("plain", undefined, text));
  assert.deepEqual([body.spec, body.metadata.generation], [{ trustBundle: text }, undefined]);
  await send("POST", path, bundle("pki.test:web:v1", web));
  assert.deepEqual(await tableCells(api, path, `spec.signerName=${web},metadata.name=pki.test:web:v1`), [
    ["pki.test:web:v1", web],
  ]);
  assert.deepEqual(await tableCells(api, path, "spec.signerName=,metadata.name!=open"), [
    ["plain", "<none>"],
  ]);
  assert.equal((await send("GET", `${path}?fieldSelector=spec.trustBundle=x`)).status, 400);
  const patch = async (spec: object) => outcomeOf(await send("PATCH", `${path}/plain`, { spec }));
  assert.match(
    await patch({ signerName: web }),
    /must be named with prefix.*\nspec.signerName: .* field is immutable$/,
  );
  assert.match(await patch({ trustBundle: leaf }), /CA bit/);
  assert.equal(await patch({ trustBundle: b }), "200");
});

test("writing a signer's bundle needs the permission to attest, except for garbage collection", async () => {
  const writer = async (name: string, verb?: string, signer = "") => {
    const rules = [{ verbs: ["*"], resources: ["clustertrustbundles"] }];
    return {
      user: await grant(
        send,
        name,
        verb ? [...rules, { verbs: [verb], resources: ["signers"], resourceNames: [signer] }] : rules,
      ),
    };
  };
  const name = "pki.test:web:guarded";
  for (const [options, expected] of [
    [await writer("exact", "attest", web), 201],
    [await writer("domain", "attest", "pki.test/*"), 201],
    [await writer("signer", "sign", web), 403],
    [await writer("other", "attest", "other.test/*"), 403],
  ] as const)
    assert.equal(
      (await send("POST", `${path}?dryRun=All`, bundle(name, web), options)).status,
      expected,
      options.user.name,
    );
  const plain = await writer("plain");
  assert.equal((await send("POST", path, bundle("open"), plain)).status, 201);
  assert.equal((await send("POST", path, bundle(name, web, ""), plain)).status, 422);
  await send("POST", path, bundle(name, web));
  const patch = async (body: object) => outcomeOf(await send("PATCH", `${path}/${name}`, body, plain));
  for (const change of [{ metadata: { labels: { a: "b" } } }, { spec: { trustBundle: b } }])
    assert.match(await patch(change), /^403 .* user not permitted to attest for signerName "pki.test\/web"$/);
  assert.equal(await patch({ metadata: { finalizers: ["example.com/f"] } }), "200");
  assert.equal((await send("DELETE", `${path}/${name}`, undefined, plain)).status, 200);
});

test("ServiceAccounts and nodes can read bundles, and other users cannot", async () => {
  for (const [name, group, expected] of [
    ["system:serviceaccount:a:b", "system:serviceaccounts", 200],
    ["system:node:n1", "system:nodes", 200],
    ["ada", "system:authenticated", 403],
  ] as const) {
    const options = { user: { name, groups: [group] } };
    assert.equal((await send("GET", path, undefined, options)).status, expected, name);
    assert.equal((await send("POST", path, bundle("mine"), options)).status, 403, name);
  }
});
