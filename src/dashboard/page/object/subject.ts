/** Describes the subject of a detail page: the object that its tabs show and its actions change. */
import type { Pod, PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { formatLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { withQuery } from "../api/connection.ts";
import type { Kind } from "../api/kinds.ts";
import { builtInPath } from "../api/kinds.ts";
import type { Live } from "../api/live.ts";
import { useObjects } from "../api/live.ts";

export interface Subject {
  kind: Kind;
  /** Empty for a cluster-scoped kind. */
  namespace: string;
  name: string;
  /** The current state, or the last known state if the object was deleted. */
  object: KubeObject;
  isDeleted: boolean;
}

const kindsWithPodSelector =
  /^(services|replicationcontrollers|jobs\.batch|poddisruptionbudgets\.policy|(deployments|replicasets|statefulsets|daemonsets)\.apps)$/;

/**
 * Returns the path that lists the subject's pods: those that it selects, those on a node, or the pod itself. Returns
 * undefined for other kinds.
 */
export function podsPathOf({ kind, namespace, name, object }: Subject): string | undefined {
  const pods = builtInPath("v1", "pods", namespace);
  if (kind.id === "pods") return withQuery(pods, { fieldSelector: `metadata.name=${name}` });
  if (kind.id === "nodes") return withQuery(pods, { fieldSelector: `spec.nodeName=${name}` });
  const { selector } = (object["spec"] ?? {}) as { selector?: Record<string, string> };
  if (!kindsWithPodSelector.test(kind.id) || !selector || Object.keys(selector).length === 0)
    return undefined;
  const labelSelector = formatLabelSelector(kind.group === "" ? { matchLabels: selector } : selector);
  return withQuery(pods, { labelSelector });
}

export function usePodsOf(subject: Subject): Live<Pod> {
  const live = useObjects<Pod>(subject.kind.id === "pods" ? undefined : podsPathOf(subject));
  return subject.kind.id === "pods" ? { items: [subject.object], columns: [] } : live;
}

/** Returns the spec of a pod, or of a workload's pod template. */
export function podSpecOf({ kind, object }: Subject): PodSpec | undefined {
  type Templated = { template?: { spec?: PodSpec }; jobTemplate?: { spec?: Templated } };
  const spec = object["spec"] as Templated | undefined;
  const found = kind.id === "pods" ? (spec as PodSpec) : (spec?.jobTemplate?.spec ?? spec)?.template?.spec;
  return ["", "apps", "batch"].includes(kind.group) ? found : undefined;
}
