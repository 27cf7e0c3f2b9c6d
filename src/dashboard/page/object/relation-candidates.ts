/**
 * Loads the input for the dashboard's graph of related objects: the objects in a namespace that may be related to the
 * displayed object (`subject`), limited to the kinds that the user can list.
 */
import { useMemo } from "preact/hooks";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Kind } from "../api/kinds.ts";
import { isCustom, kindById, kinds, pathOf } from "../api/kinds.ts";
import { useObjects, useRows } from "../api/live.ts";
import { useCanI } from "../api/permissions.ts";
import type { Subject } from "./subject.ts";
import { podsPathOf } from "./subject.ts";

const commonKindIds = [
  "pods",
  "services",
  "persistentvolumeclaims",
  "deployments.apps",
  "replicasets.apps",
  "statefulsets.apps",
  "daemonsets.apps",
  "jobs.batch",
  "endpointslices.discovery.k8s.io",
  "ingresses.networking.k8s.io",
  "horizontalpodautoscalers.autoscaling",
];
const maxOwnedKinds = 10;

export function useRelationCandidates(subject: Subject): KubeObject[] {
  const { kind, namespace } = subject;
  const canI = useCanI();
  const listPathOf = (each: Kind | undefined): string | undefined =>
    each && kind.namespaced && !kind.id.startsWith("events") && canI("list", each.id, namespace)
      ? (each.id === "pods" && podsPathOf(subject)) || pathOf(each, namespace)
      : undefined;
  const fullObjects = commonKindIds.map((id) => useObjects(listPathOf(kindById(id))).items);
  // Table rows include owner references, but not the values of Secrets.
  const owned = ownedKindsOf(kind);
  const rows = Array.from({ length: maxOwnedKinds }, (_, index) => useRows(listPathOf(owned[index])).items);
  return useMemo(
    () => [
      ...fullObjects.flatMap((items) => items ?? []),
      ...rows.flatMap((items = [], index) =>
        items.map(({ metadata }) => ({
          apiVersion: owned[index]!.apiVersion,
          kind: owned[index]!.kind,
          metadata,
        })),
      ),
    ],
    [...fullObjects, ...rows],
  );
}

/**
 * Returns the kinds that an operator typically creates besides workloads: Secrets, ConfigMaps and the kinds of its own
 * API group.
 */
function ownedKindsOf(kind: Kind): Kind[] {
  if (!isCustom(kind)) return [];
  const related = (kinds.value ?? []).filter(({ group, namespaced }) => namespaced && group === kind.group);
  return [...["secrets", "configmaps"].flatMap((id) => kindById(id) ?? []), ...related];
}
