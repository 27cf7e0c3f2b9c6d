/** Tests preemption and volume binding against a real API server. No kubelet runs, so a victim stays Terminating. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { podCondition } from "#control-plane/controllers/pod.ts";
import { createClient } from "#kube/client/client.ts";
import {
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  serviceAccounts,
  storageClasses,
} from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { SchedulerLoop } from "./scheduler-loop.ts";
import { SchedulerWriter } from "./scheduler-writer.ts";
import { SharedView } from "./shared-view.ts";

const logger = { debug() {}, info() {}, warn() {}, error: assert.fail };
const namespace = "default";
const lateVolume = { storageClassName: "late", accessModes: ["ReadWriteOnce"] };

/** The scheduler's writes are held back until it has decided on every pod. It fails the first `failedDeletes` deletions. */
async function cluster(t: TestContext, failedDeletes = 0) {
  const api = testServer();
  await api.ready();
  const decided = Promise.withResolvers<void>();
  let deletes = 0;
  const client = createClient({
    userAgent: "test",
    async transport(request) {
      const { "trivet-fence-term": term, ...headers } = request.headers;
      if (term !== undefined) await decided.promise;
      const isRefused = term !== undefined && request.method === "DELETE" && deletes++ < failedDeletes;
      const user = { name: "admin", groups: isRefused ? [] : ["system:masters"] };
      return api.handler({ ...request, headers, user });
    },
  });
  await client.create(serviceAccounts, { metadata: { namespace, name: "default" } });
  await client.create(storageClasses, {
    metadata: { name: "late" },
    provisioner: "example.com/disks",
    volumeBindingMode: "WaitForFirstConsumer",
  });
  const shared = { client, clock: systemClock, random: systemRandom, logger };
  const view = new SharedView(shared);
  return {
    client,
    view,
    addNode: (name: string, capacity: string) =>
      client.create(nodes, { metadata: { name }, status: { capacity: { pods: capacity, cpu: "1" } } }),
    addPod: (name: string, spec: object) =>
      client.create(pods, {
        metadata: { namespace, name },
        spec: { tolerations: [{ operator: "Exists" }], containers: [{ name: "c", image: "i" }], ...spec },
      }),
    /** Creates a PVC that waits for its first consumer, and returns the part of a pod's spec that uses it. */
    async addClaim(name: string) {
      const spec = { ...lateVolume, resources: { requests: { storage: "1Gi" } } };
      await client.create(persistentVolumeClaims, { metadata: { namespace, name }, spec });
      return { volumes: [{ name: "v", persistentVolumeClaim: { claimName: name } }] };
    },
    whenFailed: (name: string) =>
      until(() => podCondition(view.get(pods, namespace, name)!, "PodScheduled")?.message, "the failure"),
    whenBound: (name: string) => until(() => view.get(pods, namespace, name)?.spec.nodeName, "the binding"),
    async start(): Promise<void> {
      const scheduler = new SchedulerLoop({ ...shared, view, nodeName: "a", fenceTerm: 1 });
      t.after(async () => {
        scheduler.stop();
        view.stop();
        await api.close();
      });
      await view.whenSynced(view.resources());
      scheduler.start();
      await until(() => scheduler.pending["active"] === 0, "a decision for each pod");
      decided.resolve();
    },
    whenNominated: (count: number) =>
      until(
        () => view.list(pods).filter(({ status }) => status.nominatedNodeName).length === count,
        "the nominations",
      ),
  };
}

const urgent = { priorityClassName: "system-cluster-critical" };

test("pods that preempt at the same time choose different victims", async (t) => {
  const { client, addNode, addPod, start, whenNominated } = await cluster(t);
  await addNode("a", "4");
  for (const name of ["a", "b", "c", "d"]) await addPod(name, { nodeName: "a" });
  for (const name of ["x", "y", "z"]) await addPod(name, urgent);
  await start();
  await whenNominated(3);
  const { items } = await client.list(pods);
  assert.equal(items.filter(({ metadata }) => metadata.deletionTimestamp).length, 3);
});

test("a victim that is already terminating is not marked as preempted", async (t) => {
  const { client, addNode, addPod, start, whenNominated } = await cluster(t);
  await addNode("a", "1");
  await addPod("leaving", { nodeName: "a" });
  await client.delete(pods, namespace, "leaving");
  await addPod("x", urgent);
  await start();
  await whenNominated(1);
  const { items } = await client.list(pods);
  const types = items.flatMap(({ status }) => status.conditions ?? []).map(({ type }) => type);
  assert(!types.includes("DisruptionTarget"));
});

test("a preemption is retried if its victim could not be deleted", async (t) => {
  const { view, addNode, addPod, start } = await cluster(t, 1);
  await addNode("a", "1");
  await addPod("low", { nodeName: "a" });
  await addPod("x", urgent);
  await start();
  await until(
    () => view.get(pods, namespace, "low")?.metadata.deletionTimestamp !== undefined,
    "the deletion",
  );
});

test("pods that share a PVC without a volume select the same node for it", async (t) => {
  const { view, addNode, addPod, addClaim, start, whenNominated } = await cluster(t);
  for (const name of ["a", "b"]) await addNode(name, "4");
  const data = await addClaim("data");
  for (const name of ["x", "y"]) await addPod(name, data);
  const selected = new Set<string>();
  view.onChange(pods, () => {
    for (const { status } of view.list(pods))
      if (status.nominatedNodeName) selected.add(status.nominatedNodeName);
  });
  await start();
  await whenNominated(2);
  assert.equal(selected.size, 1);
});

test("PVCs that are scheduled at the same time get different volumes", async (t) => {
  const { client, view, addNode, addPod, addClaim, start } = await cluster(t);
  await addNode("a", "4");
  for (const name of ["x", "y"]) {
    const spec = { ...lateVolume, capacity: { storage: "1Gi" }, hostPath: { path: `/${name}` } };
    const volume = await client.create(persistentVolumes, { metadata: { name }, spec });
    await client.update(
      persistentVolumes,
      { ...volume, status: { phase: "Available" } },
      { subresource: "status" },
    );
    await addPod(name, await addClaim(name));
  }
  await start();
  const owners = () => view.list(persistentVolumes).flatMap(({ spec }) => spec.claimRef?.name ?? []);
  await until(() => owners().length === 2, "the reservations");
  assert.deepEqual(owners().sort(), ["x", "y"]);
  assert.deepEqual(
    view.list(pods).flatMap(({ status }) => status.conditions ?? []),
    [],
  );
});

test("a binding fails if the provisioner gives up on the node", async (t) => {
  const { client, view, addNode, addPod, addClaim, start, whenFailed } = await cluster(t);
  await addNode("a", "1");
  await addPod("x", await addClaim("data"));
  await start();
  await until(
    () => view.get(persistentVolumeClaims, namespace, "data")?.metadata.annotations,
    "the selected node",
  );
  await client.patch(persistentVolumeClaims, namespace, "data", "merge", { metadata: { annotations: null } });
  assert.equal(
    await whenFailed("x"),
    'running PreBind plugin "VolumeBinding": binding volumes: provisioning failed for PVC "data"',
  );
});

test("a binding fails if its PV is deleted", async (t) => {
  const { client, view, addNode, addPod, addClaim, start, whenFailed } = await cluster(t);
  await addNode("a", "1");
  const spec = { ...lateVolume, capacity: { storage: "1Gi" }, hostPath: { path: "/disk" } };
  const volume = await client.create(persistentVolumes, { metadata: { name: "disk" }, spec });
  const available = { ...volume, status: { phase: "Available" } };
  await client.update(persistentVolumes, available, { subresource: "status" });
  await addPod("x", await addClaim("data"));
  await start();
  await until(() => view.get(persistentVolumes, undefined, "disk")?.spec.claimRef, "the reservation");
  await client.patch(persistentVolumes, undefined, "disk", "merge", { metadata: { finalizers: null } });
  await client.delete(persistentVolumes, undefined, "disk");
  assert.match(await whenFailed("x"), /binding volumes: persistentvolume "disk" not found/);
});

test("a victim that still waits for its volume gives up its node, and is not deleted", async (t) => {
  const { client, addNode, addPod, addClaim, start, whenNominated, whenBound } = await cluster(t);
  await addNode("a", "1");
  await addPod("low", await addClaim("data"));
  await start();
  await whenNominated(1);
  await addPod("x", urgent);
  await whenBound("x");
  assert.equal((await client.get(pods, namespace, "low")).spec.nodeName, undefined);
});

test("a pod is retried when the nomination that blocked it is withdrawn", async (t) => {
  const { client, addNode, addPod, start, whenFailed, whenBound } = await cluster(t);
  const nominate = (nominatedNodeName: string | null) =>
    client.patch(
      pods,
      namespace,
      "other",
      "merge",
      { status: { nominatedNodeName } },
      { subresource: "status" },
    );
  await addNode("a", "1");
  await addPod("other", { schedulerName: "other" });
  await nominate("a");
  await addPod("x", {});
  await start();
  assert.match(await whenFailed("x"), /Too many pods/);
  await nominate(null);
  assert.equal(await whenBound("x"), "a");
});

test("a volume that a user reserved for the PVC is not marked as bound by a controller", async (t) => {
  const { client, view, addNode, addPod, addClaim, start } = await cluster(t);
  await addNode("a", "1");
  const claimRef = { namespace, name: "data" };
  const spec = { ...lateVolume, capacity: { storage: "1Gi" }, hostPath: { path: "/v" }, claimRef };
  await client.create(persistentVolumes, { metadata: { name: "v" }, spec });
  await addPod("x", await addClaim("data"));
  await start();
  const volume = await until(
    () => view.list(persistentVolumes).find((each) => each.spec.claimRef?.uid),
    "the UID",
  );
  assert.equal(volume.metadata.annotations, undefined);
});

test("a failure is reported on a pod that has changed, but never on one that has been bound", async (t) => {
  const { client, view, addPod, start } = await cluster(t);
  await start();
  const writer = new SchedulerWriter({
    client,
    view,
    clock: systemClock,
    logger,
    nodeName: "a",
    fenceTerm: 1,
  });
  t.after(() => writer.close());
  const statusAfter = async (name: string, change: (stale: Pod) => Promise<unknown>) => {
    await addPod(name, { schedulerName: "other" });
    const stale = await client.get(pods, namespace, name);
    await change(stale);
    await writer.reportUnscheduled(
      stale,
      { reason: "SchedulerError", message: "timeout", observedGeneration: 1 },
      "",
    );
    return podCondition(await client.get(pods, namespace, name), "PodScheduled")?.status;
  };
  assert.equal(await statusAfter("bound", (pod) => writer.bind(pod, "a")), "True");
  assert.equal(await statusAfter("changed", (pod) => writer.nominate(pod, "a")), "False");
});
