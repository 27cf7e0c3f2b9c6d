import assert from "node:assert/strict";
import { test } from "node:test";
import type { ObjectMeta } from "#kube/kinds/object.ts";
import { nameOf } from "#migration/plan/inventory.ts";
import { make, ownedBy, snapshot } from "#migration/plan/objects.test-support.ts";
import {
  barrierOf,
  findBlockers,
  planPause,
  savePod,
  suspendedAnnotation,
  withoutPause,
} from "./pause-plan.ts";

const pod = (path: string, metadata: ObjectMeta = {}, spec = {}) =>
  make(`Pod ${path}`, { spec: { containers: [], ...spec } }, metadata);
const withOwner = (title: string, spec = {}) => [
  make(title, { spec: { template: { spec: { containers: [{ image: title }] } } } }),
  pod(`${title.split(" ")[1]}-1`, ownedBy(title), spec),
];
const mounting = (claimName: string) => ({
  volumes: [{ name: "data", persistentVolumeClaim: { claimName } }],
});

test("every pod stops except the distribution's own, and webhooks and DaemonSets stop last", () => {
  const service = { namespace: "a", name: "operator" };
  const plan = planPause(
    snapshot(
      ...[
        "ReplicaSet kube-system/coredns",
        "DaemonSet metallb-system/speaker",
        "Job a/import",
        "Cluster.example.com a/db",
      ].flatMap((title) => withOwner(title)),
      ...withOwner("ReplicaSet kube-system/metrics-server", mounting("data")),
      pod("a/operator", { labels: { app: "operator" } }),
      make("Pod a/finished", { spec: {}, status: { phase: "Succeeded" } }),
      make("Service a/operator", { spec: { selector: { app: "operator" } } }),
      make("ValidatingWebhookConfiguration operator", { webhooks: [{ clientConfig: { service } }] }),
      make("CronJob a/nightly", { spec: {} }),
      make("CronJob a/disabled", { spec: { suspend: true } }),
    ),
  );
  assert.deepEqual([...plan.spared], ["Pod kube-system/coredns-1"]);
  assert.deepEqual([...plan.last], ["Pod metallb-system/speaker-1", "Pod a/operator"]);
  assert.deepEqual(plan.suspend.map(nameOf), ["nightly", "import"]);
  assert.deepEqual(plan.save.map(nameOf), ["operator"]);
});

test("the snapshot loses the traces of the pause, and only kube-system can hold saved pods", () => {
  const bare = pod("a/bare");
  const foreign = savePod(pod("kube-system/other"), "id");
  foreign.metadata.namespace = "a";
  const job = make(
    "Job a/import",
    { spec: { suspend: true } },
    { annotations: { [suspendedAnnotation]: "true" } },
  );
  assert.deepEqual(withoutPause(snapshot(barrierOf("id"), job, foreign, savePod(bare, "id")), []).objects, [
    make("Job a/import", { spec: { suspend: false } }, { annotations: {}, managedFields: [] }),
    foreign,
    bare,
  ]);
});

test("pods are not stopped if that would erase a volume, or if their node cannot confirm it", () => {
  const blockers = findBlockers(
    snapshot(
      make("Node lost", { status: { conditions: [{ type: "Ready", status: "Unknown" }] } }),
      pod("a/stranded", {}, { nodeName: "lost" }),
      make("PersistentVolumeClaim a/plain"),
      make("PersistentVolumeClaim a/deleted", {}, { deletionTimestamp: "2020-01-01T00:00:00Z" }),
      make("PersistentVolumeClaim a/owned", {}, ownedBy("Pod a/owned")),
      ...["plain", "deleted", "owned"].map((name) => pod(`a/${name}`, {}, mounting(name))),
    ),
  );
  assert.match(blockers.join("\n"), /^.*lost is not Ready.*\nthe PVC a\/deleted .*\nthe PVC a\/owned .*$/);
});
