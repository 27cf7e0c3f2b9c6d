/** Tests the manifest folder against the real API server on the in-memory backend. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, test } from "node:test";
import { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { applyManifests } from "./manifests.ts";
import { scanFolder } from "./scan.ts";

const server = testServer();
await server.ready();
const user = { name: "admin", groups: ["system:masters", "system:authenticated"] };
const client = createClient({
  transport: (request) => server.handler({ ...request, user }),
  userAgent: "test",
});
const api = new DynamicClient(client, { fieldManager: "test" });
const root = mkdtempSync(join(tmpdir(), "trivet-folders-"));
after(async () => {
  rmSync(root, { recursive: true });
  await server.close();
});

/** One node's folder. `sync` writes the files, and returns the problems by file name. */
function folder() {
  const directory = mkdtempSync(join(root, "node-"));
  const seen = {};
  async function sync(files: Record<string, string> = {}): Promise<Record<string, string>> {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    const listing = await scanFolder(directory);
    const problems = await applyManifests(client, Object.fromEntries(listing.files), seen);
    const all = [...listing.problems, ...problems.map(({ path, message }) => [path, message] as const)];
    return Object.fromEntries(all.map(([path, message]) => [basename(path), message]));
  }
  return { directory, sync };
}

const configMap = (name: string, data: string): string =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\ndata: {${data}}\n`;
const dataOf = async (name: string): Promise<unknown> => (await client.get(configMaps, "default", name)).data;

test("no part of a file changes or deletes what the whole file has created", async () => {
  const text = `apiVersion: v1
kind: ConfigMap
metadata:
  name: cut
data:
  password: secret
  script: |
    one
    two
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cut
spec:
  selector: {matchLabels: {a: b}}
  template:
    metadata: {labels: {a: b}}
    spec:
      containers:
        - name: a
          image: a
          args:
            - x
            - z
  replicas: 12
`;
  const { sync } = folder();
  const read = () =>
    Promise.all([
      dataOf("cut"),
      api
        .get({ apiVersion: "apps/v1", kind: "StatefulSet", namespace: "default", name: "cut" })
        .then((each) => each!["spec"]),
    ]);
  assert.deepEqual(await sync({ "app.yaml": text }), {});
  const whole = await read();
  for (let length = 0; length < text.length; length++) {
    await sync({ "app.yaml": text.slice(0, length) });
    assert.deepEqual(await read(), whole, text.slice(0, length));
  }
});

test("a field of the last object is removed once the file has an end marker", async () => {
  const { sync } = folder();
  await sync({ "a.yaml": configMap("marker", "a: b") });
  assert.deepEqual(await sync({ "a.yaml": configMap("marker", "a: c, d: e") }), {});
  assert.match(
    (await sync({ "a.yaml": configMap("marker", "a: c") }))["a.yaml"]!,
    /end it with a line "---"/,
  );
  assert.deepEqual(await dataOf("marker"), { a: "c", d: "e" });
  assert.deepEqual(await sync({ "a.yaml": `${configMap("marker", "a: c")}---\n` }), {});
  assert.deepEqual(await dataOf("marker"), { a: "c" });
});

test("renaming and removing a file write nothing", async () => {
  const { directory, sync } = folder();
  await sync({ "a.yaml": configMap("moved", "a: b") });
  const before = await client.get(configMaps, "default", "moved");
  renameSync(join(directory, "a.yaml"), join(directory, "b.yaml"));
  assert.deepEqual(await sync(), {});
  rmSync(join(directory, "b.yaml"));
  assert.deepEqual(await sync(), {});
  assert.deepEqual(await client.get(configMaps, "default", "moved"), before);
});

test("each bad file is named, and blocks no other", async () => {
  const { directory, sync } = folder();
  symlinkSync("nowhere", join(directory, "link.yaml"));
  symlinkSync(".", join(directory, "loop"));
  mkdirSync(join(directory, "sub"));
  await api.apply(
    {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name: "owned", namespace: "default", labels: { "trivet.dev/addon": "x" } },
    },
    undefined,
  );
  const problems = await sync({
    "empty.yaml": "",
    "invalid.yaml": configMap("Invalid", ""),
    "kind.yaml": "{apiVersion: helm.cattle.io/v1, kind: HelmChart, metadata: {name: a}}",
    "name.yaml.txt": configMap("misnamed", ""),
    "owned.yaml": configMap("owned", "a: b"),
    "syntax.yaml": "a: [",
    "sub/good.yaml": configMap("good", "a: b"),
    "twice.yaml": configMap("good", "a: c"),
    "skipped.yaml": "a: [",
    "skipped.yaml.skip": "",
    ".hidden.yaml": "a: [",
  });
  assert.deepEqual(Object.keys(problems).sort(), [
    "empty.yaml",
    "invalid.yaml",
    "kind.yaml",
    "link.yaml",
    "name.yaml.txt",
    "owned.yaml",
    "syntax.yaml",
    "twice.yaml",
  ]);
  assert.deepEqual(await dataOf("good"), { a: "b" });
});

test("a custom resource may precede its CRD and its namespace", async () => {
  const { sync } = folder();
  await sync({
    "a.yaml": "{apiVersion: example.com/v1, kind: Widget, metadata: {name: w, namespace: widgets}}",
    "b.yaml": `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: widgets.example.com},
      spec: {group: example.com, scope: Namespaced, names: {kind: Widget, plural: widgets},
        versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`,
    "c.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: widgets}}",
  });
  await until(async () => Object.keys(await sync()).length === 0, "the Widget");
  assert.ok(await api.get({ apiVersion: "example.com/v1", kind: "Widget", namespace: "widgets", name: "w" }));
});

test("an older copy is reported and not applied, but a revert and a restore are followed", async () => {
  const [one, other] = [folder(), folder()];
  const version = (name: string) => ({ "a.yaml": configMap("copies", `v: ${name}`) });
  for (const node of [one, other]) await node.sync(version("old"));
  const backup = await client.get(configMaps, "default", "copies");
  await one.sync(version("new"));
  assert.match((await other.sync())["a.yaml"]!, /another node has applied a later version/);
  assert.match((await folder().sync(version("old")))["a.yaml"]!, /later version/);
  assert.deepEqual(await dataOf("copies"), { v: "new" });

  const { annotations } = backup.metadata;
  await client.patch(configMaps, "default", "copies", "merge", {
    metadata: { annotations },
    data: backup.data,
  });
  assert.deepEqual(await one.sync(), {});
  assert.deepEqual(await dataOf("copies"), { v: "new" });

  assert.deepEqual(await one.sync(version("old")), {});
  assert.deepEqual(await dataOf("copies"), { v: "old" });
});
