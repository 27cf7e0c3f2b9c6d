/**
 * Tests the reconciliation of custom add-ons against the real API server on the in-memory backend. No other controller
 * runs.
 */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { clockWithFastTimers } from "#lib/testing/clocks.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { parseManifests } from "#addons/installer/documents.ts";
import { normalizeObjects, preflight } from "#addons/installer/preflight.ts";
import { createClient } from "#kube/client/client.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { DynamicClient } from "./dynamic-client.ts";
import { CustomAddonController } from "./controller.ts";
import { referenceTo } from "./manifest.ts";
import { encodeStatus, isReconciled, decodeRecord } from "./record.ts";
import type { AddonSpec } from "./record.ts";
import { encodeObjects, readSecret, storeDesiredState } from "./storage.ts";

const server = testServer();
await server.ready();
const user = { name: "admin", groups: ["system:masters", "system:authenticated"] };
const client = createClient({
  transport: (request) => server.handler({ ...request, user }),
  userAgent: "test",
});
const clock = clockWithFastTimers(100);
const deps = { client, clock, logger: silentLogger };
let controller = new CustomAddonController(deps, 1);
after(() => controller.close().then(() => server.close()));

const api = () => new DynamicClient(client, { fenceTerm: 1 });
const parsed = (...documents: string[]) => parseManifests(Buffer.from(documents.join("\n---\n")), "test");
const manifest = (apiVersion: string, kind: string, metadata: string, rest = "") =>
  `{apiVersion: ${apiVersion}, kind: ${kind}, metadata: {name: ${metadata}}, ${rest}}`;
const configMap = (metadata: string, value = "a") =>
  manifest("v1", "ConfigMap", metadata, `data: {k: ${value}}`);
const job = (metadata: string) =>
  manifest(
    "batch/v1",
    "Job",
    metadata,
    "spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}",
  );

/** Returns helpers for an add-on in a namespace of the same name, including writes by another client. */
function addon(name: string) {
  const inNamespace = (document: string) => {
    const object = parsed(document)[0]!;
    return { ...object, metadata: { ...object.metadata, namespace: name } };
  };
  const record = async () => decodeRecord((await readSecret(client, name))!);
  const get = (document: string) => api().get(referenceTo(inNamespace(document)));
  let revision = 0;
  return {
    get,
    create: (document: string) => api().apply(inNamespace(document), undefined),
    delete: async (document: string) => api().delete((await get(document))!),
    async patch(document: string, patch: object, options = {}) {
      const object = inNamespace(document);
      await client.patch(
        await api().requireResource(object),
        name,
        object.metadata.name!,
        "merge",
        patch,
        options,
      );
    },
    async submit(operation: AddonSpec["operation"], ...documents: string[]) {
      const spec = {
        revision: ++revision,
        operation,
        runsHooks: true,
        namespace: name,
        origin: "",
        description: "",
        digest: "",
      };
      const objects = encodeObjects(
        await normalizeObjects(api(), parsed(...documents), { name, namespace: name }),
      );
      await storeDesiredState(client, name, await readSecret(client, name), { spec, objects });
      controller.enqueue(name);
    },
    waitUntilReconciled: () => until(async () => isReconciled(await record()), "the add-on"),
    waitForStatus: (message: RegExp) =>
      until(async () => message.test(JSON.stringify((await record()).status)), message.source),
    waitUntilRemoved: () => until(async () => (await readSecret(client, name)) === undefined, "its removal"),
    isNamespaceTerminating: async () =>
      Boolean((await get(manifest("v1", "Namespace", name)))?.metadata.deletionTimestamp),
  };
}

test("drift is corrected even without the label, obsolete objects are pruned, and a deleted Job is not recreated", async () => {
  const app = addon("repaired");
  await app.submit("install", job("once"), configMap("a"), configMap("b"));
  await app.waitUntilReconciled();
  await app.delete(job("once"));
  await app.delete(configMap("a"));
  await app.patch(configMap("b"), { metadata: { labels: null }, data: { k: "changed" } });
  await until(
    async () => Boolean((await app.get(configMap("a"))) && (await app.get(configMap("b")))?.metadata.labels),
    "the repair",
  );
  assert.deepEqual((await app.get(configMap("b")))?.["data"], { k: "a" });
  assert.equal(await app.get(job("once")), undefined);
  await app.submit("upgrade", configMap("a"));
  await app.waitUntilReconciled();
  assert.equal(await app.get(configMap("b")), undefined);
  await app.submit("delete");
  await app.waitUntilRemoved();
  assert.ok(await app.isNamespaceTerminating());
});

test("a foreign object is neither adopted nor deleted, and prevents the deletion of its namespace", async () => {
  const app = addon("shared");
  await app.submit("install", configMap("a"));
  await app.waitUntilReconciled();
  const foreign = await app.create(configMap("theirs"));
  await assert.rejects(app.create(configMap("theirs", "racing")), { code: 409 });
  await app.submit("upgrade", configMap("theirs", "ours"));
  await app.waitForStatus(
    /ConfigMap shared\/theirs: the object already exists and is not managed by this add-on/,
  );
  await app.submit("delete");
  await app.waitUntilRemoved();
  assert.deepEqual(await app.get(configMap("theirs")), foreign);
  assert.equal(await app.get(configMap("a")), undefined);
  assert.ok(!(await app.isNamespaceTerminating()));
});

test("custom resources are created after their CRD and deleted before their operator, and a CRD in use is kept", async () => {
  const app = addon("operator");
  const thing = (metadata: string) => manifest("a.example/v1", "Thing", metadata);
  const crd = manifest(
    "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
    "things.a.example",
    `spec: {group: a.example, scope: Namespaced, names: {kind: Thing, plural: things},
      versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}`,
  );
  await app.submit("install", thing("ours, finalizers: [a.example/f]"), job("operator"), crd);
  await app.waitUntilReconciled();
  await app.create(thing("theirs"));
  await app.submit("delete");
  await app.waitForStatus(/the deletion of Thing operator\/ours \(finalizers: a.example\/f\)/);
  assert.ok(await app.get(job("operator")));
  await app.patch(thing("ours"), { metadata: { finalizers: null } });
  await app.waitUntilRemoved();
  assert.equal((await app.get(crd))!.metadata.deletionTimestamp, undefined);
});

const claim = (metadata: string) =>
  manifest(
    "v1",
    "PersistentVolumeClaim",
    metadata,
    "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}",
  );
const ownedBy = ({ apiVersion, kind, metadata: { name, uid } }: KubeObject) =>
  `ownerReferences: [${JSON.stringify({ apiVersion, kind, name, uid })}]`;

test("pruning, hooks and removal keep PVCs and their namespace, and the add-on can use them again", async () => {
  const app = addon("data");
  const hook = claim("hook, annotations: {helm.sh/hook: 'pre-install,pre-upgrade'}");
  const claims = [claim("pruned"), claim("kept"), hook];
  const read = () =>
    Promise.all(
      claims.map(async (each) => {
        const { uid, deletionTimestamp } = (await app.get(each))?.metadata ?? {};
        return { uid, deletionTimestamp };
      }),
    );
  await app.submit("install", configMap("a"), ...claims);
  await app.waitUntilReconciled();
  const before = await read();
  await app.submit("upgrade", configMap("a"), claim("kept"), hook);
  await app.waitUntilReconciled();
  await app.submit("delete");
  await app.waitUntilRemoved();
  assert.equal(await app.get(configMap("a")), undefined);
  assert.ok(!(await app.isNamespaceTerminating()));
  await app.submit("install", ...claims);
  await app.waitUntilReconciled();
  assert.deepEqual(await read(), before);
});

test("a StatefulSet releases its PVCs before it is deleted, and any other owner of a PVC is kept", async () => {
  const app = addon("owners");
  const set = manifest(
    "apps/v1",
    "StatefulSet",
    "db",
    `spec: {persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}, selector: {matchLabels: {a: b}},
    template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}}`,
  );
  await app.submit("install", set, configMap("owner"));
  await app.waitUntilReconciled();
  await app.create(claim(`data-db-0, ${ownedBy((await app.get(set))!)}`));
  const middle = await app.create(configMap(`middle, ${ownedBy((await app.get(configMap("owner")))!)}`));
  await app.create(claim(`indirect, ${ownedBy(middle)}`));
  await app.submit("delete");
  await app.waitForStatus(/StatefulSet owners\/db to release its PVCs/);
  await app.patch(set, { status: { observedGeneration: 2 } }, { subresource: "status" });
  await app.waitUntilRemoved();
  assert.equal(await app.get(set), undefined);
  assert.equal((await app.get(claim("data-db-0")))!.metadata.ownerReferences, undefined);
  assert.ok(await app.get(configMap("owner")));
  assert.ok(!(await app.isNamespaceTerminating()));
});

test("a new leader resumes a hook, and a failed hook runs again only for a new revision", async () => {
  const app = addon("hooked");
  const hookAnnotations = (event: string) =>
    `annotations: {helm.sh/hook: ${event}, helm.sh/hook-delete-policy: hook-succeeded}`;
  const hook = manifest(
    "v1",
    "Pod",
    `a, ${hookAnnotations("pre-install")}`,
    "spec: {serviceAccountName: b, containers: [{name: a, image: a}]}",
  );
  const all = [
    configMap("a"),
    hook,
    manifest("v1", "ServiceAccount", `b, ${hookAnnotations("pre-install")}`),
  ];
  await app.submit("install", ...all);
  await app.waitForStatus(/"waitsFor":"hook Pod/);
  await controller.close();
  await app.patch(hook, { status: { phase: "Failed" } }, { subresource: "status" });
  controller = new CustomAddonController(deps, 1);
  controller.enqueue("hooked");
  await app.waitForStatus(/hook Pod hooked\/a failed/);
  assert.equal(await app.get(configMap("a")), undefined);
  await app.submit("install", ...all);
  await app.waitForStatus(/"waitsFor":"hook Pod/);
  await app.patch(hook, { status: { phase: "Succeeded" } }, { subresource: "status" });
  await app.waitUntilReconciled();
  assert.ok(await app.get(configMap("a")));
  assert.equal(await app.get(hook), undefined);
});

test("replicas are left to an autoscaler", async () => {
  const app = addon("scaled");
  const web = manifest(
    "apps/v1",
    "Deployment",
    "web",
    `spec: {replicas: 1, minReadySeconds: 1, selector: {matchLabels: {a: b}},
    template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}}`,
  );
  const target = "spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}";
  await app.submit("install", web, manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", target));
  await app.waitUntilReconciled();
  await app.patch(web, { spec: { replicas: 4, minReadySeconds: 9 } });
  const spec = async () => (await app.get(web))!["spec"] as Record<string, number>;
  await until(async () => (await spec())["minReadySeconds"] === 1, "the repair");
  assert.equal((await spec())["replicas"], 4);
});

test("a field that a controller keeps changing is ceded to it, also after a failover", async () => {
  const app = addon("contested");
  const service = manifest("v1", "Service", "a, labels: {l: a}", "spec: {ports: [{port: 80, name: ours}]}");
  const portName = async () =>
    ((await app.get(service))!["spec"] as { ports: { name: string }[] }).ports[0]!.name;
  const rename = (name: string, fieldManager: string) =>
    app.patch(service, { spec: { ports: [{ port: 80, name }] } }, { fieldManager });
  const restored = () => until(async () => (await portName()) === "ours", "the correction");
  await app.submit("install", service);
  await app.waitUntilReconciled();
  for (let round = 0; round < 3; round++) await rename("theirs", "pilot").then(restored);
  await rename("theirs", "pilot");
  await app.waitForStatus(/"ceded":.*"manager":"pilot"/);

  await controller.close();
  await app.patch(service, { metadata: { labels: { l: "drifted" } } });
  controller = new CustomAddonController(deps, 1);
  controller.enqueue("contested");
  await until(async () => (await app.get(service))!.metadata.labels!["l"] === "a", "the label's correction");
  assert.equal(await portName(), "theirs");

  for (let round = 0; round < 5; round++) await rename(`edit${round}`, "kubectl-edit").then(restored);
});

test("repeated removals of a field or an object do not cause a write loop", async () => {
  const app = addon("removed");
  const restored = () =>
    until(async () => (await app.get(configMap("a")))?.["data"] !== undefined, "the correction");
  const removeField = () => app.patch(configMap("a"), { data: { k: null } });
  await app.submit("install", configMap("a"));
  await app.waitUntilReconciled();
  for (let round = 0; round < 3; round++) await removeField().then(restored);
  await removeField();
  await app.waitForStatus(/"ceded":.*"f:k"/);
  assert.equal((await app.get(configMap("a")))!["data"], undefined);
  for (let round = 0; round < 3; round++) await app.delete(configMap("a")).then(restored);
  await app.delete(configMap("a"));
  await app.waitForStatus(/is being deleted repeatedly/);
  assert.equal(await app.get(configMap("a")), undefined);
  await app.submit("delete");
  await app.waitUntilRemoved();
});

test("the second of two concurrent spec updates is rejected", async () => {
  await addon("twice").submit("install", configMap("a"));
  const { spec } = decodeRecord((await readSecret(client, "twice"))!);
  await assert.rejects(
    storeDesiredState(client, "twice", undefined, { spec: { ...spec, digest: "b" } }),
    /another command/,
  );
});

test("the stored status keeps its released format, and an empty error does not read as healthy", async () => {
  const app = addon("stored");
  await app.submit("install", configMap("a"));
  await app.waitUntilReconciled();
  const secret = (await readSecret(client, "stored"))!;
  assert.match(
    atob(secret.data!.status!),
    /^{"observedRevision":1,"appliedRevision":1,"waitsFor":"","trouble":"","eventsDone":/,
  );
  const { status } = decodeRecord(secret);
  assert.deepEqual([status.error, status.waitsFor], [undefined, undefined]);
  const roundTrip = (error: string) =>
    decodeRecord({ ...secret, data: { ...secret.data, status: encodeStatus({ ...status, error }) } }).status
      .error;
  assert.deepEqual(["denied", ""].map(roundTrip), ["denied", "unknown error"]);
});

const invalidManifests: [string[], RegExp][] = [
  [[configMap("a"), "a: b\n c: d"], /test, line 4: mapping values are not allowed/],
  [["replicas: 3"], /line 1: the document is not a Kubernetes object/],
  [[configMap("a, labels: {b: yes}")], /metadata.labels must be a map of strings/],
  [[configMap("a"), configMap("a", "b")], /ConfigMap new\/a is defined twice/],
  [[configMap("a, namespace: nowhere")], /namespace "nowhere" does not exist/],
  [[configMap("A")], /ConfigMap new\/A: .* is invalid/],
  [[manifest("v1", "ConfigMap", "a", "dada: {}")], /dada: field not declared/],
  [[manifest("extensions/v1beta1", "Ingress", "a")], /convert the object to Ingress in networking/],
  [
    [manifest("rbac.authorization.k8s.io/v1", "ClusterRole", "view")],
    /ClusterRole view: the object already exists and is not/,
  ],
];
for (const [documents, message] of invalidManifests)
  test(`rejected before anything is stored: ${message.source}`, async () => {
    const dryRunClient = new DynamicClient(client, { dryRun: true });
    const newAddon = { name: "new", namespace: "new", inventory: [] };
    await assert.rejects(
      async () =>
        preflight(
          dryRunClient,
          await normalizeObjects(dryRunClient, parsed(...documents), newAddon),
          newAddon,
        ),
      message,
    );
  });
