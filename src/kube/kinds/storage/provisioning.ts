/** What a PVC and its StorageClass require of a volume. The scheduler, the binder and the provisioner must agree on it. */
import type { PersistentVolumeClaim } from "#kube/kinds/types/core-v1.d.ts";
import type { StorageClass } from "#kube/kinds/types/storage-v1.d.ts";
import { quantityValue } from "../quantity.ts";

export function requestedBytes({ spec }: Pick<PersistentVolumeClaim, "spec">): number {
  return quantityValue(spec?.resources?.requests?.["storage"] ?? "0");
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
