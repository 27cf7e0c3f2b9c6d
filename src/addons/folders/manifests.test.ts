/** Tests the manifest folder against the real API server on the in-memory backend. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, test } from "node:test";
import { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { configMaps, deployments } from "#kube/kinds/resources.ts";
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
  const memory = { objects: {}, histories: {} };
  async function sync(files: Record<string, string> = {}): Promise<Record<string, string>> {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    const listing = await scanFolder(directory);
    const problems = await applyManifests(client, Object.fromEntries(listing.files), memory);
    const all = [...listing.problems, ...problems.map(({ path, message }) => [path, message] as const)];
    return Object.fromEntries(all.map(([path, message]) => [basename(path), message]));
  }
  return { directory, sync };
}

const configMap = (name: string, data: string): string =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\ndata: {${data}}\n`;
const dataOf = async (name: string): Promise<unknown> => (await client.get(configMaps, "default", name)).data;

test("an edit is applied whatever it removes, and however the file ends", async () => {
  const { sync } = folder();
  for (const ending of ["", "\n"])
    for (const data of [{ a: "2.0-rc1", b: "x" }, { a: "2.0", b: "x" }, { a: "2.0" }]) {
      const text = configMap("edited", JSON.stringify(data).slice(1, -1)).trimEnd() + ending;
      assert.deepEqual(await sync({ "a.yaml": text }), {});
      assert.deepEqual(await dataOf("edited"), data);
    }
});

test("the last of a file's two definitions applies, and the other is reported", async () => {
  const text = `${configMap("repeated", "a: b")}---\n${configMap("repeated", "a: c")}`;
  assert.match((await folder().sync({ "a.yaml": text }))["a.yaml"]!, /defined twice/);
  assert.deepEqual(await dataOf("repeated"), { a: "c" });
});

test("a list may repeat a key, and later edits still remove fields and reject unknown ones", async () => {
  const { sync } = folder();
  const file = (names: string[], more = "") => ({
    "a.yaml": `{apiVersion: apps/v1, kind: Deployment, metadata: {name: env}, spec: {${more} selector: {matchLabels: {a: b}},
      template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a, env: [${names.map((name) => `{name: ${name}}`).join()}]}]}}}}`,
  });
  for (const [names, paused] of [
    [["A"], true],
    [["A", "B", "B"], undefined],
    [["B"], true],
    [["C"], undefined],
  ] as const) {
    assert.deepEqual(await sync(file([...names], paused && "paused: true,")), {});
    const { spec } = await client.get(deployments, "default", "env");
    assert.deepEqual(
      [spec.template.spec?.containers[0]?.env?.map(({ name }) => name), spec.paused],
      [names, paused],
    );
  }
  assert.match((await sync(file(["C"], "pawsed: true,")))["a.yaml"]!, /unknown field "spec.pawsed"/);
  await client.delete(deployments, "default", "env");
  assert.match((await sync(file(["D", "D"], "pawsed: true,")))["a.yaml"]!, /unknown field "spec.pawsed"/);
  assert.deepEqual(await sync(file(["D", "D"])), {});
});

for (const [apiVersion, kind, advice] of [
  ["helm.cattle.io/v1", "HelmChart", /install the chart with "custom-addons"/],
  ["extensions/v1beta1", "Ingress", /convert the object to Ingress in networking.k8s.io\/v1$/],
  ["v1", "Configmap", /convert the object to ConfigMap in v1$/],
  ["policy/v1beta1", "PodSecurityPolicy", /Kubernetes has removed it/],
  ["gateway.networking.k8s.io/v1", "HTTPRoute", /trivet enable ingress/],
  ["serving.example/v1", "Service", /install its CRD/],
] as const)
  test(`${kind} in ${apiVersion} gets advice`, async () => {
    const text = JSON.stringify({ apiVersion, kind, metadata: { name: "a" } });
    assert.match((await folder().sync({ "a.json": text }))["a.json"]!, advice);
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
    "comments.yaml": "# kind: ConfigMap\n---\n",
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

test("an older copy does not win after the object's deletion, whichever node recreates it", async () => {
  const [one, other] = [folder(), folder()];
  const version = (name: string) => ({ "a.yaml": configMap("recreated", `v: ${name}`) });
  const remove = () => client.delete(configMaps, "default", "recreated");
  for (const node of [one, other]) await node.sync(version("old"));
  await one.sync(version("new"));
  await remove();
  await other.sync();
  assert.deepEqual(await one.sync(), {});
  assert.deepEqual(await dataOf("recreated"), { v: "new" });

  await remove();
  await one.sync();
  assert.match((await other.sync())["a.yaml"]!, /later version/);
  await remove();
  assert.match((await other.sync())["a.yaml"]!, /later version/);
  await assert.rejects(dataOf("recreated"), { code: 404 });
});
