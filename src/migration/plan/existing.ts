/** Decides what happens when Trivet already has an object with the name of a copy. */
import { driverName } from "#storage/local/plan/calls.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { compatibilityLabel } from "#kube/contracts/compatibility-classes.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { definedType, typeOf } from "#ops/undo/plan/identity.ts";
import type { StorageClass } from "#kube/kinds/types/storage-v1.d.ts";
import { effectiveClass } from "#kube/kinds/storage/provisioning.ts";
import { nameOf, templateOf } from "./inventory.ts";
import { isMigratedFrom, migratedFromAnnotation } from "./marks.ts";

/** The API server resets an object with the value "true", or deletes it. "false" keeps the administrator's changes. */
export const autoUpdateAnnotation = "apf.kubernetes.io/autoupdate-spec";
/** The custom resources that Trivet's add-ons define and act on. */
export const providedTypes = /\.(gateway\.networking|snapshot\.storage)\.k8s\.io$/;

/**
 * - `own`: an earlier run of this migration created the object.
 * - `merge`: every cluster has such an object. It gets the fields that it lacks.
 * - `keep`: the object serves the same purpose.
 * - `replace`: the object is a compatibility class whose real controller is being copied, or a default that was customized.
 */
export function resolveExisting(
  object: KubeObject,
  live: KubeObject,
  sourceId: string,
): "own" | "merge" | "keep" | "replace" | "conflict" {
  const type = typeOf(object);
  if (isMigratedFrom(live, sourceId)) return "own";
  if (live.metadata.deletionTimestamp !== undefined) return "conflict";
  if (type === "Namespace" || (type === "ServiceAccount" && nameOf(object) === "default")) return "merge";
  // Equal specs do not make two volumes or two running applications the same.
  if (type.startsWith("PersistentVolume") || templateOf(object) !== undefined) return "conflict";
  if (providedTypes.test(definedType(object) ?? "") || deepEqual(contentOf(object), contentOf(live)))
    return "keep";
  const isLocalClass = (each: KubeObject): boolean =>
    [driverName, "kubernetes.io/no-provisioner"].includes(
      effectiveClass(each as KubeObject & StorageClass).provisioner,
    );
  if (type === "StorageClass.storage.k8s.io" && isLocalClass(object) && isLocalClass(live)) return "keep";
  const { labels = {}, annotations = {} } = live.metadata;
  return compatibilityLabel in labels || annotations[autoUpdateAnnotation] === "true"
    ? "replace"
    : "conflict";
}

/** Returns the merge patch for the resolution `merge`. Trivet's values take precedence. */
export function missingFieldsOf(object: KubeObject, live: KubeObject): JsonObject {
  const missing = (wanted: JsonObject = {}, present: JsonObject = {}): JsonObject =>
    Object.fromEntries(
      Object.entries(wanted).filter(
        ([key]) => !Object.hasOwn(present, key) && key !== migratedFromAnnotation,
      ),
    );
  return {
    ...missing(contentOf(object), live),
    metadata: {
      labels: missing(object.metadata.labels, live.metadata.labels),
      annotations: missing(object.metadata.annotations, live.metadata.annotations),
    },
  };
}

function contentOf({ metadata: _metadata, status: _status, ...content }: KubeObject): JsonObject {
  return content;
}
