/** Describes each type of metric: how it proposes a replica count, and how events, conditions and the status name it. */
import { errorMessage } from "#lib/base/errors.ts";
import { formatQuantity, quantityMilliValue } from "#kube/kinds/quantity.ts";
import type {
  ExternalMetricSource,
  MetricSpec,
  MetricStatus,
  MetricValueStatus,
  ObjectMetricSource,
  PodsMetricSource,
  ResourceMetricSource,
} from "#kube/kinds/types/autoscaling-v2.d.ts";
import type { Plan } from "../controller.ts";
import { formatGoSelector } from "../selector.ts";
import { externalValue, objectValue, podSamples, resourceSamples } from "./metrics-apis.ts";
import { proposeForPods, proposeForShare, proposeForTotal, requestOf } from "./replica-proposals.ts";
import type { Proposal, Workload } from "./replica-proposals.ts";

export type Reading =
  | { replicas: number; description: string; status: MetricStatus }
  | { reason: string; message: string; summary: string };

interface Source {
  description: string;
  /** Precedes the error in the summary of all failed metrics. */
  context: string;
  propose(workload: Workload): Plan<Proposal>;
  status(current: MetricValueStatus): Omit<MetricStatus, "type">;
}

/** Never throws: a metric that fails must not keep the others from scaling up. */
export function* readMetric(spec: MetricSpec, workload: Workload): Plan<Reading> {
  const { type } = spec;
  const source = sourceOf(spec);
  if (source === undefined) {
    const message = `unknown metric source type "${type}"`;
    return { reason: "InvalidMetricSourceType", message, summary: message };
  }
  try {
    const { replicas, value, averageValue, averageUtilization } = yield* source.propose(workload);
    const format = (spec.resource ?? spec.containerResource)?.name === "memory" ? "BinarySI" : "DecimalSI";
    const quantity = (milli: number): string => formatQuantity({ nano: BigInt(milli) * 1_000_000n, format });
    if (Number.isNaN(replicas)) throw new Error("the target must be greater than zero");
    const current = {
      ...(value !== undefined && { value: quantity(value) }),
      ...(averageValue !== undefined && { averageValue: quantity(averageValue) }),
      ...(averageUtilization !== undefined && { averageUtilization }),
    };
    return { replicas, description: source.description, status: { type, ...source.status(current) } };
  } catch (error) {
    const message = errorMessage(error);
    return { reason: `FailedGet${type}Metric`, message, summary: `${source.context}: ${message}` };
  }
}

function sourceOf({
  type,
  resource,
  containerResource,
  pods,
  object,
  external,
}: MetricSpec): Source | undefined {
  if (type === "Resource" && resource) return resourceSource(resource, undefined);
  if (type === "ContainerResource" && containerResource)
    return resourceSource(containerResource, containerResource.container);
  if (type === "Pods" && pods) return podsSource(pods);
  if (type === "Object" && object) return objectSource(object);
  if (type === "External" && external) return externalSource(external);
  return undefined;
}

function resourceSource({ name, target }: ResourceMetricSource, container: string | undefined): Source {
  const { averageValue, averageUtilization = 0 } = target;
  const isUtilization = averageValue === undefined;
  const scope = container === undefined ? "resource" : "container resource";
  function* propose(workload: Workload): Plan<Proposal> {
    const samples = yield* prefixErrors(
      `unable to get metrics for resource ${name}: `,
      resourceSamples(workload, name, container),
    );
    return proposeForPods(
      workload,
      samples,
      isUtilization
        ? { value: averageUtilization, requestOf: (pod) => requestOf(pod, name, container) }
        : { value: quantityMilliValue(averageValue) },
    );
  }
  return {
    description: isUtilization ? `${name} ${scope} utilization (percentage of request)` : `${name} resource`,
    context: `failed to get ${container === undefined ? `${name} resource` : `${container} container`} metric value`,
    propose: (workload) =>
      prefixErrors(`failed to get ${name} ${isUtilization ? "utilization" : "usage"}: `, propose(workload)),
    status: (current) =>
      container === undefined
        ? { resource: { name, current } }
        : { containerResource: { name, current, container } },
  };
}

function podsSource({ metric, target }: PodsMetricSource): Source {
  return {
    description: `pods metric ${metric.name}`,
    context: "failed to get pods metric value",
    *propose(workload) {
      const samples = yield* prefixErrors(
        `unable to get metric ${metric.name}: `,
        podSamples(workload, metric),
      );
      return proposeForPods(workload, samples, { value: quantityMilliValue(target.averageValue ?? 0) });
    },
    status: (current) => ({ pods: { metric, current } }),
  };
}

function objectSource({ metric, target, describedObject }: ObjectMetricSource): Source {
  const share = target.type === "AverageValue" ? target.averageValue : undefined;
  const goal = target.type === "Value" ? target.value : share;
  const { kind, name } = describedObject;
  return {
    // Upstream calls an Object metric with an average target "external".
    description:
      share === undefined
        ? `${kind} metric ${metric.name}`
        : `external metric ${metric.name}(${formatGoSelector(metric.selector)})`,
    context: `failed to get object metric value${share === undefined ? "" : `: failed to get ${metric.name} object metric`}`,
    *propose(workload) {
      if (goal === undefined) throw missingTarget("object");
      const prefix = `unable to get metric ${metric.name} on ${kind} ${workload.namespace}/${name}: `;
      const value = yield* prefixErrors(prefix, objectValue(workload, metric, describedObject));
      return (share === undefined ? proposeForTotal : proposeForShare)(
        workload,
        value,
        quantityMilliValue(goal),
      );
    },
    status: (current) => ({ object: { metric, current, describedObject } }),
  };
}

function externalSource({ metric, target }: ExternalMetricSource): Source {
  const { averageValue: share } = target;
  const goal = share ?? target.value;
  const selector = formatGoSelector(metric.selector);
  const subject = share === undefined ? `external metric ${metric.name}` : `${metric.name} external metric`;
  return {
    description: `external metric ${metric.name}(${selector})`,
    context: `failed to get ${metric.name} external metric value${goal === undefined ? "" : `: failed to get ${subject}`}`,
    *propose(workload) {
      if (goal === undefined) throw missingTarget("external");
      const prefix = `unable to get external metric ${workload.namespace}/${metric.name}/${selector}: `;
      const value = yield* prefixErrors(prefix, externalValue(workload, metric));
      return (share === undefined ? proposeForTotal : proposeForShare)(
        workload,
        value,
        quantityMilliValue(goal),
      );
    },
    status: (current) => ({ external: { metric, current } }),
  };
}

function missingTarget(source: string): Error {
  return new Error(
    `invalid ${source} metric source: neither a value target nor an average value target was set`,
  );
}

function* prefixErrors<T>(prefix: string, steps: Plan<T>): Plan<T> {
  try {
    return yield* steps;
  } catch (error) {
    throw new Error(prefix + errorMessage(error), { cause: error });
  }
}
