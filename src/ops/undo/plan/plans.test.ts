/** Tests which objects a command line selects. e2e/ops/undo tests the results with real controllers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject, ObjectMeta } from "#kube/kinds/object.ts";
import { reportDeletions } from "../report.ts";
import { primaryAnnotation } from "#kube/kinds/storage/replicated-volume.ts";
import { contentDiffers } from "./content.ts";
import { Catalog } from "./catalog.ts";
import { idOf } from "./identity.ts";
import { groupIntoStages } from "./order.ts";
import { planRollback } from "./rollback.ts";
import type { SelectionFlags } from "./selection.ts";
import { parseSelection } from "./selection.ts";
import type { Plan } from "./step.ts";
import type { Change } from "./timeline.ts";
import { Timeline } from "./timeline.ts";
import { planUndelete } from "./undelete.ts";

function object(kind: string, name: string, content: object = {}, metadata: ObjectMeta = {}): KubeObject {
  const scope = ["Namespace", "PersistentVolume"].includes(kind) ? {} : { namespace: "shop" };
  return {
    apiVersion: "v1",
    kind,
    metadata: { name, uid: `uid-${name}`, ...scope, ...metadata },
    ...content,
  };
}

/**
 * Builds a timeline. An object is a write, [object] is a deletion, and a number is elapsed minutes. Entry n is revision
 * n.
 */
function timelineOf(...entries: (KubeObject | [KubeObject] | number)[]): Timeline {
  const live = new Map<string, KubeObject>();
  const changes: Change[] = [];
  let timeMs = 0;
  for (const [at, entry] of entries.entries()) {
    if (typeof entry === "number") {
      timeMs += entry * 60_000;
      continue;
    }
    const identity = Array.isArray(entry) ? entry[0] : entry;
    const before = live.get(idOf(identity));
    const type = Array.isArray(entry) ? "deleted" : before === undefined ? "created" : "changed";
    changes.push({ type, revision: at + 1, timeMs, identity, before: () => before });
    if (type === "deleted") live.delete(idOf(identity));
    else live.set(idOf(identity), identity);
  }
  return new Timeline(changes, [...live.values()]);
}

const select = (args: string, flags: SelectionFlags = {}) =>
  parseSelection(args.split(" "), { namespace: "shop", ...flags }, new Catalog([]));
const undelete = (timeline: Timeline, args: string, more = {}) =>
  planUndelete(timeline, { selection: select(args), ...more });
const rollback = (timeline: Timeline, args: string, more = {}) =>
  planRollback(timeline, { selection: select(args), upTo: Infinity, prune: false, ...more });
const describeSteps = ({ steps }: Plan) =>
  groupIntoStages(steps)
    .flat()
    .map((step) => `${step.action} ${step.object.metadata.name}`)
    .join(", ");

const shop = object("Namespace", "shop");
const configMap = (name: string, value = "1", metadata: ObjectMeta = {}) =>
  object("ConfigMap", name, { data: { value } }, metadata);
const [a, b, c] = [configMap("a"), configMap("b"), configMap("c")];

test("parses kubectl-style arguments", () => {
  for (const args of ["deploy web", "Deployment/web", "deployments.apps web", "deployments.v1.apps/web"])
    assert.deepEqual(
      select(args).targets.map(({ kind, name }) => [kind?.type, name]),
      [["Deployment.apps", "web"]],
    );
  assert.equal(select("cm,svc a b").targets.length, 4);
  assert.throws(() => select("deploy.batch web"), /resource type "deploy.batch"/);
  assert.throws(() => select("cm a cm/b"), /"cm" is not KIND\/NAME/);
  assert.throws(() => select("no n1"), /no undo history is kept/);
  assert.throws(() => select("cm a", { selector: "x=y" }), /not both/);
  assert.throws(() => select("cm", { selector: "" }), /is empty/);
});

test("a namespace is restored as it was when its deletion began, and is listed as one deletion", () => {
  const timeline = timelineOf(shop, a, b, [a], [shop], configMap("b", "during the deletion"), [b]);
  const plan = undelete(timeline, "ns shop");
  assert.equal(describeSteps(plan), "create shop, create b");
  assert.deepEqual(plan.steps[1]?.object["data"], { value: "1" });
  assert.match(plan.hints.join(), /1 object deleted in the minute before it. To include: --at 3/);
  assert.equal(describeSteps(undelete(timeline, "ns shop", { at: 3 })), "create shop, create a, create b");
  assert.equal(describeSteps(undelete(timeline, "cm a")), "create shop, create a");
  const listed = reportDeletions(timeline, select("all", { allNamespaces: true }));
  assert.deepEqual(
    listed.map((each) => [each.object, each.dependents]),
    [
      ["namespace/shop", 1],
      ["configmap/a", 0],
    ],
  );
});

test("restores missing objects into a recreated namespace without overwriting any", () => {
  const recreated = [object("Namespace", "shop", {}, { uid: "new" }), configMap("a", "2", { uid: "new-a" })];
  const timeline = timelineOf(shop, a, b, [shop], [a], [b], ...recreated);
  assert.equal(describeSteps(undelete(timeline, "ns shop")), "leave a, create b");
  assert.equal(describeSteps(rollback(timeline, "cm a")), "update a");
});

test("a bulk undelete selects the last burst of deletions, unless a time is given", () => {
  const labelled = configMap("c", "1", { labels: { app: "web" } });
  const timeline = timelineOf(a, b, labelled, [a], 30, [b], 0.5, [c]);
  assert.equal(describeSteps(undelete(timeline, "all")), "create b, create c");
  assert.match(undelete(timeline, "all").hints.join(), /--since 3/);
  assert.equal(describeSteps(undelete(timeline, "all", { since: 3 })), "create a, create b, create c");
  assert.equal(
    describeSteps(planUndelete(timeline, { selection: select("all", { selector: "app=web" }) })),
    "create c",
  );
});

test("explains why a name matches nothing", () => {
  const timeline = timelineOf(shop, a, b, [b]);
  assert.throws(() => undelete(timeline, "cm a"), /is not deleted/);
  assert.throws(() => undelete(timeline, "ns shop"), /undelete all -n shop/);
  assert.throws(() => undelete(timeline, "cm b c"), /no deletion of configmap "c" in namespace shop/);
  assert.throws(
    () => planUndelete(timeline, { selection: select("cm b", { namespace: "default" }) }),
    /add "-n shop"/,
  );
  assert.throws(() => rollback(timeline, "cm a"), /no change to roll back/);
  assert.throws(() => rollback(timeline, "cm a", { at: 1 }), /there was no configmap "a"/);
});

test("a PVC is restored with its volume only if the volume still has its data", () => {
  const claim = object("PersistentVolumeClaim", "data", { spec: { volumeName: "disk" } });
  const volume = (persistentVolumeReclaimPolicy: string, name = "data") =>
    object("PersistentVolume", "disk", {
      spec: { persistentVolumeReclaimPolicy, claimRef: { namespace: "shop", name } },
    });
  const after = (...entries: Parameters<typeof timelineOf>) =>
    undelete(timelineOf(claim, [claim], ...entries), "pvc data");
  assert.equal(describeSteps(after(volume("Retain"), [volume("Retain")])), "create disk, create data");
  for (const { steps } of [after(volume("Delete"), [volume("Delete")]), after(volume("Retain", "other"))]) {
    assert.deepEqual(
      steps.map((step) => [step.object["spec"], step.volume]),
      [[{}, undefined]],
    );
    assert.match(steps[0]!.notes.join(), /its data cannot be restored/);
  }
});

test("a PVC that is restored from before its binding still gets its volume", () => {
  const unbound = object("PersistentVolumeClaim", "data", { spec: {} });
  const bound = { ...unbound, spec: { volumeName: "disk" } };
  const volume = object("PersistentVolume", "disk", { spec: { persistentVolumeReclaimPolicy: "Retain" } });
  const timeline = timelineOf(unbound, volume, bound, [bound], [volume]);
  for (const plan of [undelete(timeline, "pvc data", { at: 1 }), rollback(timeline, "pvc data", { at: 1 })]) {
    assert.equal(describeSteps(plan), "create disk, create data");
    assert.deepEqual(plan.steps[0]!.object["spec"], bound.spec);
  }
});

test("a rollback undoes neither the failover nor the conversion of a replicated volume", () => {
  function volumeOn(node: string, annotations: Record<string, string> = { [primaryAnnotation]: node }) {
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }];
    const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
    return object("PersistentVolume", "disk", { spec: { nodeAffinity } }, { annotations });
  }
  for (const past of [volumeOn("n1"), volumeOn("n1", {})])
    assert.equal(contentDiffers(volumeOn("n2"), past, timelineOf()), false);
});

test("a bulk undelete does not restore a deleted bootstrap token", () => {
  const token = object("Secret", "bootstrap-token-abcdef", {}, { namespace: "kube-system" });
  const selection = select("all", { allNamespaces: true });
  assert.equal(describeSteps(planUndelete(timelineOf(a, token, [a], [token]), { selection })), "create a");
});

test("does not restore an object whose owning pod is not restored", () => {
  const ownerReferences = [{ apiVersion: "v1", kind: "Pod", name: "db-0", uid: "pod", controller: true }];
  const claim = object("PersistentVolumeClaim", "db-0-scratch", { spec: {} }, { ownerReferences });
  assert.equal(describeSteps(undelete(timelineOf(shop, claim, [shop], [claim]), "ns shop")), "create shop");
});

test("restores a finished pod only if it is selected by name", () => {
  const pod = object("Pod", "once", { spec: {}, status: { phase: "Succeeded" } });
  assert.equal(describeSteps(undelete(timelineOf(pod, [pod]), "all")), "leave once");
  assert.equal(describeSteps(undelete(timelineOf(pod, [pod]), "po once")), "create once");
});

test("rollback skips changes that controllers and autoscalers made", () => {
  const web = (image: string, replicas: number, revision: string) =>
    object(
      "Deployment",
      "web",
      { apiVersion: "apps/v1", spec: { image, replicas } },
      { annotations: { "deployment.kubernetes.io/revision": revision } },
    );
  const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
  const scaler = object("HorizontalPodAutoscaler", "web", {
    apiVersion: "autoscaling/v2",
    spec: { scaleTargetRef },
  });
  const versions = [web("good", 1, "1"), web("bad", 1, "1"), web("bad", 1, "2"), web("bad", 5, "2")];
  assert.deepEqual(
    rollback(timelineOf(scaler, ...versions), "deploy web").steps[0]?.object,
    web("good", 5, "2"),
  );
  assert.deepEqual(rollback(timelineOf(...versions), "deploy web").steps[0]?.object, web("bad", 1, "2"));
});

test("rollback keeps zero replicas only if an autoscaler has chosen them", () => {
  const web = (image: string, replicas: number) =>
    object("Deployment", "web", { apiVersion: "apps/v1", spec: { image, replicas } });
  const restored = (status: string) => {
    const scaler = object("HorizontalPodAutoscaler", "web", {
      apiVersion: "autoscaling/v2",
      spec: { scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" } },
      status: { conditions: [{ type: "ScaledToZero", status }] },
    });
    return rollback(timelineOf(scaler, web("good", 2), web("bad", 2), web("bad", 0)), "deploy web").steps[0]
      ?.object;
  };
  assert.deepEqual(["True", "False"].map(restored), [web("good", 0), web("bad", 2)]);
});

test("rollback skips a write that only added a new default", () => {
  const db = (image: string, rollingUpdate: object) =>
    object("StatefulSet", "db", {
      apiVersion: "apps/v1",
      spec: { image, updateStrategy: { rollingUpdate } },
    });
  const timeline = timelineOf(db("good", {}), db("bad", {}), db("bad", { maxUnavailable: 1 }));
  assert.deepEqual(rollback(timeline, "statefulset db").steps[0]?.object, db("good", { maxUnavailable: 1 }));
});

test("newer objects are kept unless pruned, and a PVC is always kept", () => {
  const timeline = timelineOf(
    shop,
    a,
    b,
    configMap("a", "2"),
    [b],
    c,
    object("PersistentVolumeClaim", "data"),
  );
  assert.equal(
    describeSteps(rollback(timeline, "ns shop", { at: 3 })),
    "update a, create b, leave c, leave data",
  );
  assert.equal(
    describeSteps(rollback(timeline, "ns shop", { at: 3, prune: true })),
    "delete c, update a, create b, leave data",
  );
});

test("a resumed rollback does not undo its own changes", () => {
  assert.equal(
    describeSteps(rollback(timelineOf(a, b, configMap("a", "2"), configMap("b", "2"), a), "cm", { upTo: 4 })),
    "update b",
  );
});

test("plans from a backup as from the history", () => {
  const timeline = Timeline.fromBackup([shop, a, b], 0, [shop, configMap("a", "2"), c]);
  assert.equal(describeSteps(undelete(timeline, "ns shop", { at: 0 })), "create b");
  assert.equal(describeSteps(rollback(timeline, "ns shop", { at: 0 })), "update a, create b, leave c");
});
