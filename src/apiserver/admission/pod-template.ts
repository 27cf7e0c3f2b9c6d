/** Finds the pod template in a workload object. */
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import type { ObjectMeta } from "#kube/kinds/object.ts";
import type { AdmissionRequest } from "./admission.ts";

interface Template {
  metadata?: ObjectMeta | undefined;
  spec: PodSpec;
}

/** `path` is the template's field path from the root of the object. */
const workloadResources: readonly { group: string; plural: string; path: string }[] = [
  { group: "", plural: "podtemplates", path: "template" },
  { group: "", plural: "replicationcontrollers", path: "spec.template" },
  { group: "apps", plural: "replicasets", path: "spec.template" },
  { group: "apps", plural: "deployments", path: "spec.template" },
  { group: "apps", plural: "statefulsets", path: "spec.template" },
  { group: "apps", plural: "daemonsets", path: "spec.template" },
  { group: "batch", plural: "jobs", path: "spec.template" },
  { group: "batch", plural: "cronjobs", path: "spec.jobTemplate.spec.template" },
];

/** Returns undefined for a subresource, for a kind that is not a workload, or if the template is missing. */
export function findPodTemplate({ resource, subresource, object }: AdmissionRequest): Template | undefined {
  const { group, plural } = resource.kind;
  const path = workloadResources.find((each) => each.group === group && each.plural === plural)?.path;
  if (path === undefined || subresource !== "") return undefined;
  const fieldOf = (owner: unknown, field: string) => (owner as Record<string, unknown> | undefined)?.[field];
  const template = path.split(".").reduce<unknown>(fieldOf, object) as Partial<Template> | undefined;
  return template?.spec && { metadata: template.metadata, spec: template.spec };
}
