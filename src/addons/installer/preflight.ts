/**
 * Completes and validates the objects of a user's manifests or Helm chart before `trivet enable` stores them as an
 * add-on, so that an invalid add-on leaves the cluster unchanged.
 */
import type { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import {
  acceptsExisting,
  groupVersionOf,
  hookEventsOf,
  isCrd,
  isNamespace,
  isOwnedBy,
  isSharedCrd,
  keyOf,
  ownershipConflictMessage,
  ownerLabel,
  referenceTo,
  titleOf,
} from "#addons/manager/custom/manifest.ts";
import type { CrdSpec } from "#addons/manager/custom/manifest.ts";
import type { ObjectReference } from "#addons/manager/custom/record.ts";
import { StatusError } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import { compatibilityLabel } from "#kube/contracts/compatibility-classes.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { explainUnservedKind } from "./unserved-kind.ts";

/**
 * Returns the objects to store: labelled, deduplicated, with their namespaces set, and including the add-on's
 * Namespace.
 */
export async function normalizeObjects(
  api: DynamicClient,
  objects: readonly KubeObject[],
  addon: { name: string; namespace: string },
): Promise<KubeObject[]> {
  const result = new Map<string, KubeObject>();
  const hasNamespace = objects.some((each) => isNamespace(each) && each.metadata.name === addon.namespace);
  const addonNamespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: addon.namespace } };
  const all: readonly KubeObject[] =
    hasNamespace || addon.namespace === "default" ? objects : [addonNamespace, ...objects];
  for (const input of all) {
    const { namespace, ...metadata } = input.metadata;
    const scope = (await isNamespaced(api, input, objects))
      ? { namespace: namespace || addon.namespace }
      : {};
    const labels = { ...metadata.labels, [ownerLabel]: addon.name };
    const object = { ...input, metadata: { ...metadata, ...scope, labels } };
    const key = `${keyOf(object)} ${hookEventsOf(object).join()}`;
    const earlier = result.get(key);
    if (earlier !== undefined && isSharedCrd(object)) continue;
    if (earlier !== undefined && !isSharedCrd(earlier) && !equalJson(earlier, object))
      throw new Error(`${titleOf(object)} is defined twice`);
    result.set(key, object);
  }
  return [...result.values()];
}

/**
 * Throws for the first object that has another owner, or that the API rejects in a dry run.
 * Returns the keys of existing objects that the add-on will use without owning them.
 */
export async function preflight(
  api: DynamicClient,
  objects: readonly KubeObject[],
  addon: { name: string; inventory: readonly ObjectReference[] },
): Promise<Set<string>> {
  const reused = new Set<string>();
  const newNamespaces = await namespacesToCreate(api, objects);
  for (const object of objects) {
    const live = await api.get(referenceTo(object));
    if (live !== undefined && !isOwnedBy(addon.name, addon.inventory, live)) {
      if (!acceptsExisting(object)) throw ownershipConflict(live, addon.name);
      reused.add(keyOf(object));
      continue;
    }
    // Skip the dry run if the object's CRD is part of the add-on, or for an existing hook, which is recreated instead
    // of updated.
    if (findCrdSpec(object, objects) !== undefined || (live && hookEventsOf(object).length > 0)) continue;
    const substitute = newNamespaces.has(object.metadata.namespace ?? "")
      ? { namespace: "default" }
      : undefined;
    try {
      await api.apply({ ...object, metadata: { ...object.metadata, ...substitute } }, live);
    } catch (cause) {
      if (!(cause instanceof StatusError)) throw cause;
      // Other errors may only mean that earlier objects do not exist yet. Admission policies of the substitute
      // namespace do not apply.
      const isAdmissionError = /admission ?(webhook|policy)/i.test(cause.message);
      const isInvalid =
        [400, 405, 413, 422].includes(cause.code) || cause.message.includes("typed patch object");
      if (isInvalid && !(substitute && isAdmissionError))
        throw new Error(`${titleOf(object)}: ${cause.message}`, { cause });
    }
  }
  return reused;
}

/** Advises deletion only for a compatibility class. Deleting a CRD, a PVC or a Secret would destroy data. */
function ownershipConflict(live: KubeObject, addon: string): Error {
  if (live.metadata.labels?.[compatibilityLabel] !== undefined)
    return new Error(
      `${titleOf(live)}: the object belongs to add-on "compatibility-classes"; to replace it, first run "kubectl delete ${live.kind} ${live.metadata.name}"`,
    );
  return new Error(
    `${titleOf(live)}: ${ownershipConflictMessage(live)}; omit it from the add-on, or let the add-on adopt it by setting the label ${ownerLabel}=${addon}`,
  );
}

async function namespacesToCreate(api: DynamicClient, objects: readonly KubeObject[]): Promise<Set<string>> {
  const missing = new Set<string>();
  for (const name of new Set(objects.flatMap((each) => each.metadata.namespace ?? []))) {
    if ((await api.get({ apiVersion: "v1", kind: "Namespace", name })) !== undefined) continue;
    if (!objects.some((each) => isNamespace(each) && each.metadata.name === name))
      throw new Error(
        `namespace "${name}" does not exist: add it to the manifests, or pass --namespace ${name}`,
      );
    missing.add(name);
  }
  return missing;
}

async function isNamespaced(
  api: DynamicClient,
  object: KubeObject,
  all: readonly KubeObject[],
): Promise<boolean> {
  const crd = findCrdSpec(object, all);
  if (crd !== undefined) return crd.scope === "Namespaced";
  const resource = await api.resourceOf(object);
  if (resource !== undefined) return resource.namespaced;
  throw new Error(`${titleOf(object)}: ${await explainUnservedKind(api, object)}`);
}

/** Returns the CRD among `all` that serves the object's kind. */
export function findCrdSpec(object: KubeObject, all: readonly KubeObject[]): CrdSpec | undefined {
  const { group, version } = groupVersionOf(object.apiVersion);
  return all
    .filter(isCrd)
    .map((each) => (each["spec"] ?? {}) as CrdSpec)
    .filter((spec) => spec.group === group && spec.names?.kind === object.kind)
    .find((spec) => [spec.versions].flat().some((each) => each?.name === version && each.served));
}
