/** Defines HorizontalPodAutoscaler (autoscaling/v1). */
import type { HorizontalPodAutoscaler } from "#kube/kinds/types/autoscaling-v1.d.ts";
import type {
  HorizontalPodAutoscalerSpec,
  HorizontalPodAutoscalerStatus,
} from "#kube/kinds/types/autoscaling-v2.d.ts";
import { type FieldError, tightened } from "../field-error.ts";
import { autoscalerToV2 } from "./autoscaler-conversion.ts";
import { autoscalerColumns, statusErrors } from "./autoscaling.ts";
import { validateSpec } from "./horizontal-pod-autoscaler.ts";
import { defineKind } from "../kind.ts";
import { bumpGenerationIfChanged, keepField, statusSubresource, withStatus } from "../strategy.ts";

const annotationPrefix = "autoscaling.alpha.kubernetes.io/";
const schemaName = "io.k8s.api.autoscaling.v1.HorizontalPodAutoscaler";

export const horizontalPodAutoscalerV1 = defineKind<HorizontalPodAutoscaler>({
  group: "autoscaling",
  version: "v1",
  kind: "HorizontalPodAutoscaler",
  plural: "horizontalpodautoscalers",
  shortNames: ["hpa"],
  categories: ["all"],
  namespaced: true,
  schemaName,
  metadataChecks: ["ValidateObjectMetaUpdate"],
  ...withStatus(schemaName),
  prepareUpdate(object, old) {
    keepField(object, old, "status");
    // Annotations hold parts of the spec.
    const converted = autoscalerToV2(object);
    bumpGenerationIfChanged(converted, autoscalerToV2(old));
    if (converted.metadata.generation !== undefined)
      object.metadata.generation = converted.metadata.generation;
  },
  subresources: {
    status: statusSubresource<HorizontalPodAutoscaler>({
      validateUpdate: (object) =>
        statusErrors(autoscalerToV2(object)["status"] as HorizontalPodAutoscalerStatus),
    }),
  },
  versionAnnotations: ["metrics", "behavior", "current-metrics", "conditions"].map(
    (each) => annotationPrefix + each,
  ),
  applyDefaults({ metadata, spec }) {
    spec.minReplicas ??= 1;
    if (metadata.annotations?.[`${annotationPrefix}metrics`] === undefined)
      spec.targetCPUUtilizationPercentage ??= 80;
  },
  validate: validateAsV2,
  validateUpdate: validateAsV2,
  columns: autoscalerColumns(targetText),
});

/** The annotations hold fields of v2, so the rules and the field paths are those of v2. */
function validateAsV2(object: HorizontalPodAutoscaler): FieldError[] {
  return tightened(validateSpec(autoscalerToV2(object)["spec"] as HorizontalPodAutoscalerSpec));
}

function targetText({ spec, status }: HorizontalPodAutoscaler): string {
  if (spec.targetCPUUtilizationPercentage === undefined) return "<none>";
  const current = status?.currentCPUUtilizationPercentage;
  return `cpu: ${current === undefined ? "<unknown>" : `${current}%`}/${spec.targetCPUUtilizationPercentage}%`;
}
