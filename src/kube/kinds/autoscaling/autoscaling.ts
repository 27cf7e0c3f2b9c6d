/** Provides the validation and table columns that HorizontalPodAutoscaler v1 and v2 share. */
import type { CrossVersionObjectReference } from "#kube/kinds/types/autoscaling-v1.d.ts";
import type { HorizontalPodAutoscalerStatus } from "#kube/kinds/types/autoscaling-v2.d.ts";
import { ageColumn, fieldOf, nameColumn, text } from "../columns.ts";
import { forbidden, invalid, required, tightened, type FieldError } from "../field-error.ts";
import { nonNegativeErrors } from "../int-or-string.ts";
import type { Column } from "../kind.ts";
import { pathSegmentErrors } from "../names.ts";
import type { KubeObject } from "../object.ts";

interface Autoscaler extends KubeObject {
  spec: { scaleTargetRef: { kind: string; name: string }; minReplicas?: number; maxReplicas: number };
  status?: { currentReplicas?: number; desiredReplicas?: number };
}

export function statusErrors(status: HorizontalPodAutoscalerStatus | undefined): FieldError[] {
  return [
    ...(status?.conditions ?? []).flatMap(({ observedGeneration }, index) =>
      nonNegativeErrors(observedGeneration, `status.conditions[${index}].observedGeneration`),
    ),
    ...nonNegativeErrors(status?.currentReplicas, "status.currentReplicas"),
    ...nonNegativeErrors(status?.desiredReplicas, "status.desiredReplicas"),
  ];
}

export function scaleBoundsErrors(spec: { minReplicas?: number; maxReplicas: number }): FieldError[] {
  const { minReplicas: min, maxReplicas: max } = spec;
  const errors = nonNegativeErrors(min, "spec.minReplicas");
  if (max === 0) errors.push(required("spec.maxReplicas", "must be set and greater than 0"));
  if (max < 0) errors.push(invalid("spec.maxReplicas", max, "must be greater than or equal to 1"));
  if (min !== undefined && max < min)
    errors.push(invalid("spec.maxReplicas", max, "must be greater than or equal to `minReplicas`"));
  return errors;
}

/** `scalesToZero` is true if there is an Object or External metric, which a minimum of zero requires. */
export function scaleToZeroErrors(minReplicas: number | undefined, scalesToZero: boolean): FieldError[] {
  if (minReplicas !== 0 || scalesToZero) return [];
  const problem = "must specify at least one Object or External metric to support scaling to zero replicas";
  return [forbidden("spec.metrics", problem)];
}

/** ReplicationController is the only scalable kind in the core group. */
export function scaleTargetErrors(reference: CrossVersionObjectReference): FieldError[] {
  const { apiVersion = "", kind } = reference;
  const errors = targetReferenceErrors(reference, "spec.scaleTargetRef");
  if (kind === "ReplicationController" || !/^\/?[^/]*$/.test(apiVersion)) return errors;
  const error = invalid("spec.scaleTargetRef.apiVersion", apiVersion, "apiVersion must specify API group");
  return [...errors, ...tightened([error])];
}

export function targetReferenceErrors(
  reference: CrossVersionObjectReference | undefined,
  path: string,
): FieldError[] {
  const errors = (["kind", "name"] as const).flatMap((field) => {
    const value = reference?.[field] ?? "";
    if (value === "") return [required(`${path}.${field}`)];
    return pathSegmentErrors(value).map((each) => invalid(`${path}.${field}`, value, each));
  });
  const apiVersion = reference?.apiVersion ?? "";
  if (apiVersion.split("/").length <= 2) return errors;
  const error = invalid(`${path}.apiVersion`, apiVersion, `unexpected GroupVersion string: ${apiVersion}`);
  return [...errors, ...tightened([error])];
}

/** `targets` formats the current and target values of the metrics. */
export function autoscalerColumns<T extends Autoscaler>(targets: (object: T) => string): Column<T>[] {
  return [
    nameColumn,
    text(
      "Reference",
      fieldOf("autoscaling.v2.HorizontalPodAutoscalerSpec", "scaleTargetRef"),
      ({ spec }) => `${spec.scaleTargetRef.kind}/${spec.scaleTargetRef.name}`,
    ),
    text("Targets", fieldOf("autoscaling.v2.HorizontalPodAutoscalerSpec", "metrics"), targets),
    text("MinPods", fieldOf("autoscaling.v2.HorizontalPodAutoscalerSpec", "minReplicas"), ({ spec }) =>
      String(spec.minReplicas ?? "<unset>"),
    ),
    text(
      "MaxPods",
      fieldOf("autoscaling.v2.HorizontalPodAutoscalerSpec", "maxReplicas"),
      ({ spec }) => spec.maxReplicas,
    ),
    text(
      "Replicas",
      fieldOf("autoscaling.v2.HorizontalPodAutoscalerStatus", "currentReplicas"),
      ({ status }) => status?.currentReplicas ?? 0,
    ),
    ageColumn,
  ];
}
