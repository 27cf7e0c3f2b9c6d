/** Finds the pod template in a workload object. */
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import type { ObjectMeta } from "#kube/kinds/object.ts";
import { templateAt, workloadResources } from "#kube/kinds/core/workload-templates.ts";
import type { AdmissionRequest } from "./admission.ts";

export interface FoundTemplate {
  metadata: ObjectMeta | undefined;
  spec: PodSpec;
}

/** Returns undefined for a subresource, for a kind that is not a workload, or if the template is missing. */
export function findPodTemplate({
  resource,
  subresource,
  object,
}: AdmissionRequest): FoundTemplate | undefined {
  const { group, plural } = resource.kind;
  const path = workloadResources.find((each) => each.group === group && each.plural === plural)?.path;
  if (path === undefined || subresource !== "") return undefined;
  const template = templateAt(object, path);
  return template?.spec && { metadata: template.metadata, spec: template.spec };
}
