/** Defines HorizontalPodAutoscaler (autoscaling/v2). */
import type {
  HorizontalPodAutoscaler,
  HorizontalPodAutoscalerSpec,
  MetricSpec,
  MetricStatus,
} from "#kube/kinds/types/autoscaling-v2.d.ts";
import {
  autoscalerColumns,
  scaleBoundsErrors,
  scaleToZeroErrors,
  scaleTargetErrors,
  statusErrors,
} from "./autoscaling.ts";
import { defaultBehavior, validateBehavior, validateMetrics } from "./autoscaling-metrics.ts";
import type { FieldError } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import { statusSubresource, withStatus } from "../strategy.ts";

const schemaName = "io.k8s.api.autoscaling.v2.HorizontalPodAutoscaler";

export const horizontalPodAutoscaler = defineKind<HorizontalPodAutoscaler>({
  group: "autoscaling",
  version: "v2",
  kind: "HorizontalPodAutoscaler",
  plural: "horizontalpodautoscalers",
  shortNames: ["hpa"],
  categories: ["all"],
  namespaced: true,
  schemaName,
  metadataChecks: ["ValidateObjectMetaUpdate"],
  ...withStatus(schemaName),
  subresources: {
    status: statusSubresource<HorizontalPodAutoscaler>({
      validateUpdate: ({ status }) => statusErrors(status),
    }),
  },
  applyDefaults({ spec }) {
    spec.minReplicas ??= 1;
    if ((spec.metrics ?? []).length === 0)
      spec.metrics = [
        {
          type: "Resource",
          resource: { name: "cpu", target: { type: "Utilization", averageUtilization: 80 } },
        },
      ];
    defaultBehavior(spec.behavior);
  },
  validate: ({ spec }) => validateSpec(spec),
  validateUpdate: ({ spec }) => validateSpec(spec),
  columns: autoscalerColumns(targetsText),
});

export function validateSpec(spec: HorizontalPodAutoscalerSpec): FieldError[] {
  const metrics = spec.metrics ?? [];
  const scalesToZero = metrics.some(({ type }) => type === "Object" || type === "External");
  return [
    ...scaleBoundsErrors(spec),
    ...scaleTargetErrors(spec.scaleTargetRef),
    ...validateMetrics(metrics, "spec.metrics"),
    ...scaleToZeroErrors(spec.minReplicas, scalesToZero),
    ...validateBehavior(spec.behavior, "spec.behavior"),
  ];
}

function targetsText({ spec, status }: HorizontalPodAutoscaler): string {
  const metrics = spec.metrics ?? [];
  if (metrics.length === 0) return "<none>";
  const shown = metrics
    .slice(0, 2)
    .map((metric, index) => metricText(metric, status?.currentMetrics?.[index]));
  return metrics.length > 2 ? `${shown.join(", ")} + ${metrics.length - 2} more...` : shown.join(", ");
}

function metricText(metric: MetricSpec, current: MetricStatus | undefined): string {
  const fields = {
    Resource: "resource",
    ContainerResource: "containerResource",
    Pods: "pods",
    Object: "object",
    External: "external",
  } as const;
  const field = fields[metric.type as keyof typeof fields];
  if (field === undefined) return "<unknown type>";
  const source = metric[field];
  const observed = current?.[field]?.current;
  if (source === undefined) return "<unknown>";
  const { target } = source;
  const name = "name" in source ? `${String(source.name)}: ` : "";
  // Upstream prints a nil pointer if the status has the metric, but not this type of value.
  const missing = observed === undefined ? "<unknown>" : "<nil>";
  if (field === "object" || field === "external")
    return target.averageValue === undefined
      ? `${observed?.value ?? missing}/${target.value ?? "<nil>"}`
      : `${observed?.averageValue ?? "<unknown>"}/${target.averageValue} (avg)`;
  if (target.averageValue !== undefined)
    return `${name}${observed?.averageValue ?? missing}/${target.averageValue}`;
  const used = observed?.averageUtilization === undefined ? "<unknown>" : `${observed.averageUtilization}%`;
  return `${name}${used}/${target.averageUtilization === undefined ? "<auto>" : `${target.averageUtilization}%`}`;
}
