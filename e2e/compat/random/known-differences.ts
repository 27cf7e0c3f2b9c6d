/**
 * The differences that the comparison ignores. Each is removed from the objects of both sides. docs/reference/
 * compatibility.md describes the intended ones under "Controllers and scheduler". Where Trivet only reacts sooner,
 * the scenarios prompt upstream instead: see `withReminders`. Those that change the later steps are in departures.ts.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { getPath, removePath } from "../replay/json.ts";

type Rule = [kinds: RegExp, remove: string | ((object: KubeObject) => void)];

const rules: Rule[] = [
  // Intended. Template hashes also differ, so outcome.ts numbers them.
  [/./, 'metadata.annotations["trivet.dev/equivalent-template"]'],

  // A race: if a claim and its volume are created together, the binder may see the claim first, and ask for provisioning.
  [
    /^PersistentVolumeClaim$/,
    (claim) => {
      if (!["Bound", "Lost"].includes(String(getPath(claim, "status.phase")))) return;
      for (const group of ["volume", "volume.beta"])
        delete claim.metadata.annotations?.[`${group}.kubernetes.io/storage-provisioner`];
    },
  ],

  // Not differences: upstream-plane.ts turns off the ServiceAccount admission plugin, node TTLs and pod CIDRs.
  [/^Pod$/, "spec.serviceAccount"],
  [/^Pod$/, "spec.serviceAccountName"],
  [/^Node$/, "metadata.annotations"],
  [/^Node$/, "spec.podCIDR"],
  [/^Node$/, "spec.podCIDRs"],
];

export function removeKnownDifferences(object: KubeObject): void {
  for (const [kinds, remove] of rules) {
    if (!kinds.test(object.kind!)) continue;
    if (typeof remove === "string") removePath(object, remove);
    else remove(object);
  }
}

/** Matches the fields of an object that are ignored for as long as the scenario's objects are in a certain state. */
export function ignoredFields(
  { kind, metadata }: KubeObject,
  all: readonly KubeObject[],
): RegExp | undefined {
  // Intended: a change of a pod updates every budget that selects it. Upstream updates only one of them.
  if (kind === "PodDisruptionBudget" && all.filter((each) => each.kind === kind).length > 1) return /^status/;
  // A race: the garbage collector removes dependents while their owner's controller still counts or restores them.
  if ((kind === "StatefulSet" || kind === "CronJob") && metadata.deletionTimestamp) return /^status/;
  if (kind === "EndpointSlice" && metadata.ownerReferences === undefined) return /^/;
  // A race: the DaemonSet's controller and taint eviction both delete a pod that does not tolerate a new taint.
  if (kind === "Pod" && metadata.labels?.["pod-template-generation"] !== undefined)
    return /^status.conditions.DisruptionTarget/;
  const owner = all.find((each) => each.metadata.uid === metadata.ownerReferences?.[0]?.uid);
  return kind === "ControllerRevision" && owner?.metadata.deletionTimestamp ? /^/ : undefined;
}

/** The signatures of the differences between Kubernetes 1.34, whose binaries the tests install, and 1.36. */
export const versionDifferences = new Set([
  // The scheduler's resource scores have changed.
  "Pod spec.nodeName",
  // 1.34 keeps the nomination of a pod whose claim is deleted while it waits for provisioning.
  "Pod status.nominatedNodeName",
]);
