import assert from "node:assert/strict";
import { test } from "node:test";
import { documentedCause } from "./departures.ts";
import { compare } from "./verdict.ts";

function causeAfterEdit(upstream: string[], trivet: string[]): string | undefined {
  const steps = [{ template: {} }, { template: {}, replicas: 3 }].map((spec) => ({
    actions: [{ patch: "Deployment/web", body: { spec } }],
  }));
  const [runs, own] = [[[[], upstream]], [[], trivet]];
  return documentedCause({ name: "edit", nodes: [], steps }, compare(runs, own)!, runs, own);
}

test("an edit of template and replicas excuses a pod that stays, and nothing else", () => {
  const deleting = ["+ ReplicaSet/old spec.replicas = 0", '+ Pod/old metadata.deletionTimestamp = "{time}"'];
  const keeping = ["+ ReplicaSet/old spec.replicas = 1"];
  assert.equal(causeAfterEdit(deleting, keeping), "an unavailable old pod stays");
  assert.equal(causeAfterEdit(keeping, deleting), undefined);
  assert.equal(causeAfterEdit(deleting, [...keeping, "created Pod/new"]), undefined);
  assert.equal(
    causeAfterEdit([...deleting, "+ Deployment/web status.readyReplicas = 2"], keeping),
    undefined,
  );
});

test("a Parallel StatefulSet is excused for deleting an unready pod, but not a ready one", () => {
  const causeOf = (podManagementPolicy: string, ready: string): string | undefined => {
    const steps = [{ podManagementPolicy }, { template: {} }].map((spec) => ({
      actions: [{ patch: "StatefulSet/web", body: { spec } }],
    }));
    const before = [`+ Pod/web-0 status.conditions.Ready = {"status":"${ready}"}`];
    const [runs, own] = [[[before, []]], [before, ['+ Pod/web-0 metadata.deletionTimestamp = "{time}"']]];
    return documentedCause({ name: "update", nodes: [], steps }, compare(runs, own)!, runs, own);
  };
  assert.equal(causeOf("Parallel", "False"), "a Parallel StatefulSet replaces unavailable pods first");
  assert.equal(causeOf("Parallel", "True"), undefined);
  assert.equal(causeOf("OrderedReady", "False"), undefined);
});
