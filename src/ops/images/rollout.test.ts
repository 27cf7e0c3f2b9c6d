import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { blockerOf, progressOf, pullPoliciesOf, restartAnnotation } from "./rollout.ts";
import type { Workload } from "./rollout.ts";

const image = { names: ["docker.io/library/app:latest"], ids: ["new"] };
const now = "2027-01-01T00:00:00Z";

const workloadOf = (kind: Workload["kind"], fields: object) =>
  ({
    kind,
    object: { metadata: { namespace: "default", name: "app", generation: 2 }, ...fields },
  }) as Workload;

const podFacts = fc.record({
  image: fc.constantFrom("app", "docker.io/library/app:latest", "app:1", "localhost/app"),
  imageID: fc.constantFrom("new", "old", ""),
  isInit: fc.boolean(),
  isRestarted: fc.boolean(),
  fate: fc.constantFrom("running", "running", "deleted", "finished", "job"),
});

function podOf(facts: typeof podFacts extends fc.Arbitrary<infer T> ? T : never): Pod {
  const [containers, statuses] = [
    [{ name: "c", image: facts.image }],
    [{ name: "c", imageID: facts.imageID }],
  ];
  return {
    metadata: {
      namespace: "default",
      name: "pod",
      annotations: { [restartAnnotation]: facts.isRestarted && facts.fate !== "job" ? now : "earlier" },
      ...(facts.fate === "deleted" && { deletionTimestamp: now }),
      ownerReferences: [{ kind: facts.fate === "job" ? "Job" : "ReplicaSet" }],
    },
    spec: { containers: [], [facts.isInit ? "initContainers" : "containers"]: containers },
    status: {
      phase: facts.fate === "finished" ? "Succeeded" : "Running",
      [facts.isInit ? "initContainerStatuses" : "containerStatuses"]: statuses,
    },
  } as unknown as Pod;
}

test("a restart is done exactly when all replicas are new and available, and no pod keeps another image", async () => {
  const count = fc.constantFrom(2, 2, 2, 2, 2, 1);
  const rollout = fc.record({
    kind: fc.constantFrom("deployment", "statefulset", "daemonset"),
    observedGeneration: count,
    updated: count,
    available: count,
  });
  await fc.assert(
    fc.property(
      fc.array(rollout, { maxLength: 2 }),
      fc.array(podFacts, { maxLength: 4 }),
      (rollouts, pods) => {
        const workloads = rollouts.map(({ kind, observedGeneration, updated, available }) => {
          const counts =
            kind === "daemonset"
              ? { desiredNumberScheduled: 2, updatedNumberScheduled: updated, numberAvailable: available }
              : { replicas: 2, updatedReplicas: updated, availableReplicas: available };
          return workloadOf(kind, { spec: { replicas: 2 }, status: { observedGeneration, ...counts } });
        });
        const keepsOldImage = pods.some(
          (each) => /^(app|docker.*)$/.test(each.image) && each.imageID === "old" && each.fate === "running",
        );
        assert.equal(
          progressOf(workloads, pods.map(podOf), image, now).kind === "done",
          !keepsOldImage && !rollouts.some((each) => Object.values(each).includes(1)),
        );
      },
    ),
    { numRuns: 1000 },
  );
});

test("a pod that pulled another image, or keeps exiting, ends the wait", () => {
  const waiting = [workloadOf("deployment", { spec: { replicas: 1 } })];
  const pod = podOf({ image: "app", imageID: "old", isInit: false, isRestarted: true, fate: "running" });
  assert.match(JSON.stringify(progressOf(waiting, [pod], image, now)), /"failed".*imagePullPolicy/);
  Object.assign(pod.status!.containerStatuses![0]!, {
    imageID: "new",
    state: { waiting: { reason: "CrashLoopBackOff" } },
  });
  assert.match(JSON.stringify(progressOf(waiting, [pod], image, now)), /"failed".*kubectl logs/);
});

test("workloads are selected by qualified name, and those that would keep pods are recognized", () => {
  const containers = [
    { image: "app" },
    { image: "app:1" },
    { image: "library/app", imagePullPolicy: "Never" },
  ];
  const workload = workloadOf("deployment", { spec: { template: { spec: { containers } } } });
  assert.deepEqual(pullPoliciesOf(workload, image.names), ["Always", "Never"]);
  assert.equal(blockerOf(workload), undefined);
  assert.match(blockerOf(workloadOf("deployment", { spec: { paused: true } }))!, /paused/);
  assert.match(
    blockerOf(workloadOf("daemonset", { spec: { updateStrategy: { type: "OnDelete" } } }))!,
    /OnDelete/,
  );
  const partitioned = { spec: { updateStrategy: { rollingUpdate: { partition: 1 } } } };
  assert.match(blockerOf(workloadOf("statefulset", partitioned))!, /partition/);
});
