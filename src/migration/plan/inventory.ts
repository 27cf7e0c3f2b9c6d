/** Indexes the objects of a snapshot, and reads the fields that several parts of the planner need. */
import { parseIp } from "#kube/kinds/ip.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Container, Node, PodSpec, PodTemplateSpec } from "#kube/kinds/types/core-v1.d.ts";
import type { RoleBinding } from "#kube/kinds/types/rbac-v1.d.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { idOf, ownersOf, toId, typeOf } from "#ops/undo/plan/identity.ts";
import type { ObjectName } from "./plan.ts";

const rbacGroup = "rbac.authorization.k8s.io";
export const bindingTypes = [`RoleBinding.${rbacGroup}`, `ClusterRoleBinding.${rbacGroup}`];

export class Inventory {
  readonly objects: readonly KubeObject[];
  readonly #byId: Map<string, KubeObject>;
  readonly #byUid: Map<string | undefined, KubeObject>;
  readonly #byType: Map<string, KubeObject[]>;

  constructor(objects: readonly KubeObject[]) {
    this.objects = objects;
    this.#byId = new Map(objects.map((object) => [idOf(object), object]));
    this.#byUid = new Map(objects.map((object) => [object.metadata.uid, object]));
    this.#byType = Map.groupBy(objects, typeOf);
  }

  get(type: string, namespace: string | undefined, name: string | undefined): KubeObject | undefined {
    return this.#byId.get(toId(type, namespace, name));
  }

  /** Returns the object that has the same type, namespace and name as an object of another cluster. */
  counterpartOf(object: KubeObject): KubeObject | undefined {
    return this.#byId.get(idOf(object));
  }

  list<T = KubeObject>(type: string): (KubeObject & T)[] {
    return (this.#byType.get(type) ?? []) as (KubeObject & T)[];
  }

  /** Returns the RoleBindings and ClusterRoleBindings. */
  bindings(): (KubeObject & RoleBinding)[] {
    return bindingTypes.flatMap((type) => this.list<RoleBinding>(type));
  }

  roleOf({ metadata, roleRef: { kind, name } }: KubeObject & RoleBinding): KubeObject | undefined {
    return this.get(`${kind}.${rbacGroup}`, kind === "Role" ? metadata.namespace : undefined, name);
  }

  /** Returns the ServiceAccount whose token such a pod mounts, if it mounts one. */
  tokenAccountOf(namespace: string | undefined, spec: PodSpec): string | undefined {
    const name = spec.serviceAccountName ?? "default";
    const ofAccount = this.get("ServiceAccount", namespace, name)?.["automountServiceAccountToken"];
    return (spec.automountServiceAccountToken ?? ofAccount) === false ? undefined : name;
  }

  /** Omits owners that do not exist. */
  ownersOf(object: KubeObject): KubeObject[] {
    return ownersOf(object).flatMap(({ uid }) => this.#byUid.get(uid) ?? []);
  }

  /** Returns the object, its owners, their owners, and so on. */
  lineageOf(object: KubeObject): KubeObject[] {
    const lineage = new Set([object]);
    for (const each of lineage) for (const owner of this.ownersOf(each)) lineage.add(owner);
    return [...lineage];
  }
}

export function nameOf({ metadata }: KubeObject): string {
  return metadata.name ?? "";
}

export function objectNameOf(object: KubeObject): ObjectName {
  return { type: typeOf(object), namespace: object.metadata.namespace, name: nameOf(object) };
}

export function groupOf({ apiVersion = "" }: KubeObject): string {
  return apiVersion.slice(0, Math.max(apiVersion.indexOf("/"), 0));
}

export function internalAddressesOf({ status }: Pick<Node, "status">): string[] {
  return (status?.addresses ?? []).flatMap(({ type, address }) =>
    type === "InternalIP" && parseIp(address) ? address : [],
  );
}

/** Returns the data of a ConfigMap or Secret. */
export function dataOf(object: KubeObject | undefined): Record<string, string> {
  return (object?.["data"] ?? {}) as Record<string, string>;
}

const templatePaths = new Map<string, string[]>([
  ["Pod", []],
  ["ReplicationController", ["spec", "template"]],
  ["ReplicaSet.apps", ["spec", "template"]],
  ["Deployment.apps", ["spec", "template"]],
  ["StatefulSet.apps", ["spec", "template"]],
  ["DaemonSet.apps", ["spec", "template"]],
  ["Job.batch", ["spec", "template"]],
  ["CronJob.batch", ["spec", "jobTemplate", "spec", "template"]],
]);

/** Returns undefined unless the object is a pod or a built-in workload. A pod is its own template. */
export function templateOf(object: KubeObject): PodTemplateSpec | undefined {
  const path = templatePaths.get(typeOf(object));
  return path && (valueAt(object, path) as PodTemplateSpec | undefined);
}

export function containersOf(spec: PodSpec | undefined): Container[] {
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])];
}
