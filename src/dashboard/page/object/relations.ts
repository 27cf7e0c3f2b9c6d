/**
 * Computes the graph of an object's owners, dependents and references, and lays it out in columns from left to right.
 * Pure.
 */
import type { HorizontalPodAutoscaler } from "#kube/kinds/types/autoscaling-v2.d.ts";
import type { PersistentVolume, PersistentVolumeClaim, Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { EndpointSlice } from "#kube/kinds/types/discovery-v1.d.ts";
import type { Ingress } from "#kube/kinds/types/networking-v1.d.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

export interface Vertex {
  /** "Kind/name". This is unique, because all vertices are in one namespace or are cluster-scoped. */
  id: string;
  apiVersion: string;
  kind: string;
  name: string;
  /** Set only for the PVC that a PersistentVolume refers to. */
  namespace?: string | undefined;
  /** Undefined if the object is only known from a reference. */
  object?: KubeObject;
}

export interface Relations {
  columns: Vertex[][];
  /** Each edge is a pair of vertex ids, from left to right. */
  edges: [string, string][];
}

export function relationsOf(root: KubeObject, others: readonly KubeObject[]): Relations {
  const vertices = new Map<string, Vertex>();
  const edges = new Map<string, [string, string]>();
  for (const object of [...others.filter((each) => !isScaledDownReplicaSet(each)), root]) {
    const current = { ...vertex(object.apiVersion, object.kind, object.metadata.name), object };
    vertices.set(current.id, current);
    const pairs = [
      ...ownersOf(object).map((owner) => [owner, current]),
      ...referencesOf(object).map((used) => [current, used]),
    ];
    for (const pair of pairs as [Vertex, Vertex][]) {
      for (const each of pair) if (!vertices.has(each.id)) vertices.set(each.id, each);
      edges.set(`${pair[0].id} ${pair[1].id}`, [pair[0].id, pair[1].id]);
    }
  }
  const rootId = `${root.kind}/${root.metadata.name}`;
  const descendants = reachableFrom([rootId], [...edges.values()]);
  // Include other objects that lead to the root's pods, but not other pods that mount the same ConfigMap.
  const pods = [...descendants].filter((id) => id.startsWith("Pod/"));
  const ancestors = reachableFrom(
    [rootId, ...pods],
    [...edges.values()].map(([from, to]) => [to, from]),
  );
  const kept = descendants.union(ancestors);
  const keptEdges = [...edges.values()].filter(([from, to]) => kept.has(from) && kept.has(to));
  return {
    columns: layOutColumns(
      [...kept].map((id) => vertices.get(id)!),
      keptEdges,
    ),
    edges: keptEdges,
  };
}

function vertex(apiVersion = "", kind = "", name = ""): Vertex {
  return { id: `${kind}/${name}`, apiVersion, kind, name };
}

function ownersOf(object: KubeObject): Vertex[] {
  const owners = (object.metadata.ownerReferences ?? []).map((each) =>
    vertex(each.apiVersion, each.kind, each.name),
  );
  const claim = object.kind === "PersistentVolume" ? (object as PersistentVolume).spec?.claimRef : undefined;
  if (claim === undefined) return owners;
  return [...owners, { ...vertex("v1", "PersistentVolumeClaim", claim.name), namespace: claim.namespace }];
}

function isScaledDownReplicaSet({ kind, spec, status }: KubeObject): boolean {
  const isEmpty = (part: unknown) => !(part as { replicas?: number } | undefined)?.replicas;
  return kind === "ReplicaSet" && isEmpty(spec) && isEmpty(status);
}

function referencesOf(object: KubeObject): Vertex[] {
  const coreVertices = (kind: string, names: (string | undefined)[]) =>
    names.flatMap((name) => (name ? vertex("v1", kind, name) : []));
  switch (`${object.apiVersion} ${object.kind}`) {
    case "v1 Pod": {
      const { volumes = [], containers = [] } = (object as Pod).spec ?? {};
      const sources = containers.flatMap(({ envFrom = [] }) => envFrom);
      const values = containers.flatMap(({ env = [] }) => env.map(({ valueFrom }) => valueFrom));
      return [
        ...coreVertices(
          "PersistentVolumeClaim",
          volumes.map((each) => each.persistentVolumeClaim?.claimName),
        ),
        ...coreVertices("ConfigMap", [
          ...volumes.map((each) => each.configMap?.name),
          ...sources.map((each) => each.configMapRef?.name),
          ...values.map((each) => each?.configMapKeyRef?.name),
        ]),
        ...coreVertices("Secret", [
          ...volumes.map((each) => each.secret?.secretName),
          ...sources.map((each) => each.secretRef?.name),
          ...values.map((each) => each?.secretKeyRef?.name),
        ]),
      ];
    }
    case "v1 PersistentVolumeClaim":
      return coreVertices("PersistentVolume", [(object as PersistentVolumeClaim).spec?.volumeName]);
    case "discovery.k8s.io/v1 EndpointSlice": {
      const targets = ((object as Partial<EndpointSlice>).endpoints ?? []).map(({ targetRef }) => targetRef);
      return coreVertices(
        "Pod",
        targets.map((each) => (each?.kind === "Pod" ? each.name : undefined)),
      );
    }
    case "networking.k8s.io/v1 Ingress": {
      const { defaultBackend, rules = [] } = (object as Ingress).spec ?? {};
      const backends = [
        defaultBackend,
        ...rules.flatMap(({ http }) => http?.paths.map(({ backend }) => backend) ?? []),
      ];
      return coreVertices(
        "Service",
        backends.map((each) => each?.service?.name),
      );
    }
    case "autoscaling/v2 HorizontalPodAutoscaler": {
      const target = (object as HorizontalPodAutoscaler).spec?.scaleTargetRef;
      return target ? [vertex(target.apiVersion, target.kind, target.name)] : [];
    }
    default:
      return [];
  }
}

function reachableFrom(
  starts: readonly string[],
  edges: readonly (readonly [string, string])[],
): Set<string> {
  const byStart = Map.groupBy(edges, ([from]) => from);
  const found = new Set(starts);
  for (const id of found) for (const [, to] of byStart.get(id) ?? []) found.add(to);
  return found;
}

/**
 * Ranks each vertex by its longest path from the left, and then moves it right until it is next to its nearest target.
 */
function layOutColumns(vertices: readonly Vertex[], edges: readonly [string, string][]): Vertex[][] {
  const ranks = new Map(vertices.map(({ id }) => [id, 0]));
  // Owner references may form a cycle, so the number of rounds is fixed.
  const rounds = Array.from({ length: 8 });
  for (const _ of rounds)
    for (const [from, to] of edges) ranks.set(to, Math.max(ranks.get(to)!, ranks.get(from)! + 1));
  const outgoing = Map.groupBy(edges, ([from]) => from);
  for (const _ of rounds)
    for (const [id, vertexEdges] of outgoing)
      ranks.set(id, Math.min(...vertexEdges.map(([, to]) => ranks.get(to)!)) - 1);
  const isNetworkKind = ({ kind }: Vertex) => Number(/^(Ingress|Service|EndpointSlice)$/.test(kind));
  return [...Map.groupBy(vertices, ({ id }) => ranks.get(id)!)]
    .toSorted(([a], [b]) => a - b)
    .map(([, column]) =>
      column.toSorted((a, b) => isNetworkKind(a) - isNetworkKind(b) || a.id.localeCompare(b.id)),
    );
}
