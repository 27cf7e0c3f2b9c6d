/** Removes from objects what Kubernetes 1.37 adds, because the recordings are of earlier versions. */
import { replacesUnavailableAnnotation } from "#control-plane/controllers/workloads/stateful-set-steps.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { getPath, mapStrings, removePath } from "../json.ts";

const addedConditions: Readonly<Record<string, string>> = {
  PersistentVolumeClaim: "Unused",
  HorizontalPodAutoscaler: "ScaledToZero",
};
const preemptionEnding =
  / preemption: found a potential placement for pod on node \S+, preempting \d+ victims$/;

/** Returns a copy. */
export function withoutNewerBehavior(original: KubeObject): KubeObject {
  const object = mapStrings(original, (text) => text.replace(preemptionEnding, ""));
  const { kind = "" } = object;
  const status = (object["status"] ?? {}) as { conditions?: { type: string }[]; observedGeneration?: number };
  const added = status.conditions?.findIndex(({ type }) => type === addedConditions[kind]) ?? -1;
  if (added >= 0) removePath(status, status.conditions!.length === 1 ? "conditions" : `conditions[${added}]`);
  if (kind === "HorizontalPodAutoscaler" && status.observedGeneration === object.metadata.generation)
    delete status.observedGeneration;
  const budget = "spec.updateStrategy.rollingUpdate.maxUnavailable";
  if (kind === "StatefulSet" && getPath(object, budget) === 1) removePath(object, budget);
  // Trivet's own mark for the rollouts that follow the rule of 1.37.
  const { annotations = {} } = object.metadata;
  if (replacesUnavailableAnnotation in annotations) {
    delete annotations[replacesUnavailableAnnotation];
    if (Object.keys(annotations).length === 0) delete object.metadata.annotations;
  }
  return object;
}
