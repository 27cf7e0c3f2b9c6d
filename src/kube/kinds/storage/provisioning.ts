/** What a PVC and its StorageClass require of a volume. The scheduler, the binder and the provisioner must agree on it. */
import type { PersistentVolumeClaim } from "#kube/kinds/types/core-v1.d.ts";
import type { StorageClass } from "#kube/kinds/types/storage-v1.d.ts";
import { quantityValue } from "../quantity.ts";

export const localProvisioner = "local.trivet.dev";
/** "true" makes Trivet provision a class in place of its own provisioner. That field and the parameters are immutable. */
export const adoptedClassAnnotation = `${localProvisioner}/adopted`;

/** Returns an adopted class as a local one with the default parameters. Never write the result back. */
export function effectiveClass<T extends StorageClass | undefined>(storageClass: T): T {
  return storageClass?.metadata?.annotations?.[adoptedClassAnnotation] === "true"
    ? { ...storageClass, provisioner: localProvisioner, parameters: {} }
    : storageClass;
}

/** Returns the classes whose volumes Trivet provisions, as `effectiveClass` does. */
export function localClasses<T extends StorageClass>(classes: readonly T[]): T[] {
  return classes.map(effectiveClass).filter(({ provisioner }) => provisioner === localProvisioner);
}

export function requestedBytes({ spec }: Pick<PersistentVolumeClaim, "spec">): number {
  return quantityValue(spec?.resources?.requests?.["storage"] ?? "0");
}

export interface DataSource {
  /** "other" is any kind that a volume populator handles. */
  kind: "claim" | "snapshot" | "other";
  name: string;
}

export function dataSourceOf({ spec }: Pick<PersistentVolumeClaim, "spec">): DataSource | undefined {
  const reference = spec?.dataSourceRef ?? spec?.dataSource;
  if (reference === undefined) return undefined;
  const { apiGroup, kind, name } = reference;
  if (!apiGroup && kind === "PersistentVolumeClaim") return { kind: "claim", name };
  return {
    kind: apiGroup === "snapshot.storage.k8s.io" && kind === "VolumeSnapshot" ? "snapshot" : "other",
    name,
  };
}

export function isAllowedByClass(
  nodeLabels: Record<string, string> | undefined,
  { allowedTopologies = [] }: Pick<StorageClass, "allowedTopologies">,
): boolean {
  return (
    allowedTopologies.length === 0 ||
    allowedTopologies.some(({ matchLabelExpressions = [] }) =>
      matchLabelExpressions.every(({ key, values }) => values.includes(nodeLabels?.[key] ?? "")),
    )
  );
}
