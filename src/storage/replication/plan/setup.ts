/**
 * The controller that creates the CRD, the nodes' permissions and the StorageClass of the `replicated-storage` add-on.
 * Disabling the add-on removes the class immediately, and the rest once no replicated volume is left.
 */
import { isAddonEnabled, isAddonsConfigChange } from "#control-plane/controllers/addons.ts";
import {
  create,
  find,
  isAddOrDelete,
  list,
  on,
  patch,
  remove,
} from "#control-plane/controllers/controller.ts";
import type { Controller, Plan, View } from "#control-plane/controllers/controller.ts";
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { datastoreIdPath, isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import {
  clusterRoleBindings,
  clusterRoles,
  configMaps,
  customResourceDefinitions,
  persistentVolumes,
  storageClasses,
} from "#kube/kinds/resources.ts";
import { backoff } from "#storage/local/plan/nodes.ts";
import { isOwn, localClassFields, ownLabels } from "#storage/local/plan/setup.ts";
import { isOutdatedCrd, replicatedVolumeCrd } from "./crd.ts";
import { replicatedVolumes } from "./resources.ts";

const className = "replicated";
/** The role is created first and deleted last, so it exists while any ReplicatedVolume does. */
export const roleName = "trivet:replicated-storage";

const singletonKey = (): string[] => ["replicated-storage"];

export const replicationSetupController: Controller = {
  name: "replicated-storage-setup",
  triggers: [
    on(configMaps, singletonKey, isAddonsConfigChange),
    on(persistentVolumes, (volume) => (isReplicated(volume) ? singletonKey() : []), isAddOrDelete),
    on(clusterRoles, ({ metadata }) => (metadata.name === roleName ? singletonKey() : []), isAddOrDelete),
  ],
  allResources: {
    keys: ({ group }, object) => (group === replicatedVolumes.group && !object ? singletonKey() : []),
  },
  reads: [storageClasses],
  writes: [storageClasses, customResourceDefinitions, clusterRoles, clusterRoleBindings],
  backoff,
  *plan(view) {
    if (isAddonEnabled(view, "replicated-storage")) yield* ensure([...apiObjects(), storageClass()]);
    else yield* tearDown(view);
  },
};

function* ensure(objects: readonly [Resource, KubeObject][]): Plan {
  for (const [resource, object] of objects) {
    const live = yield* find(resource, undefined, object.metadata.name ?? "");
    if (live === undefined)
      yield* create(resource, { ...object, metadata: { ...object.metadata, labels: ownLabels } });
    else if (resource === customResourceDefinitions && isOutdatedCrd(live))
      yield* patch(resource, live, "merge", object);
  }
}

function* tearDown(view: View): Plan {
  const found = view.get(storageClasses, undefined, className);
  if (found !== undefined && isOwn(found)) yield* remove(storageClasses, found);
  if (view.list(persistentVolumes).some(isReplicated)) return yield* ensure(apiObjects());
  if (view.get(clusterRoles, undefined, roleName) === undefined) return;
  for (const [resource, { metadata }] of apiObjects().reverse()) {
    const live = yield* find(resource, undefined, metadata.name ?? "");
    if (live === undefined) continue;
    if (resource === customResourceDefinitions && (yield* list(replicatedVolumes, undefined)).length > 0)
      return;
    yield* remove(resource, live);
  }
}

/** The NodeRestriction admission plugin limits a node's writes to the volumes of which it has a copy. */
function apiObjects(): [Resource, KubeObject][] {
  const { group, plural } = replicatedVolumes;
  const metadata = { name: roleName };
  const rules = [
    { apiGroups: [group], resources: [plural], verbs: ["get", "list", "watch"] },
    { apiGroups: [group], resources: [`${plural}/status`], verbs: ["update"] },
    { nonResourceURLs: [datastoreIdPath], verbs: ["get"] },
  ];
  const roleRef = { apiGroup: clusterRoles.group, kind: clusterRoles.kind, name: roleName };
  const subjects = [{ apiGroup: clusterRoles.group, kind: "Group", name: trivetNodesGroup }];
  return [
    [clusterRoles, { metadata, rules }],
    [clusterRoleBindings, { metadata, roleRef, subjects }],
    [customResourceDefinitions, replicatedVolumeCrd()],
  ];
}

function storageClass(): [Resource, KubeObject] {
  return [
    storageClasses,
    { metadata: { name: className }, ...localClassFields, parameters: { replicas: "2" } },
  ];
}
