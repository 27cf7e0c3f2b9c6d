/**
 * Reads the resource, custom and external metrics APIs. Values are whole milli-units. Every function throws if it gets
 * no items or malformed ones.
 *
 * The requests have the controller's privileges, so no name from an autoscaler may lead out of its namespace.
 */
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import { formatRequirements, requirementsOf } from "#kube/kinds/label-selector.ts";
import { pathSegmentErrors } from "#kube/kinds/names.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { quantityMilliValue } from "#kube/kinds/quantity.ts";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import type { CrossVersionObjectReference, MetricIdentifier } from "#kube/kinds/types/autoscaling-v2.d.ts";
import { discover, ignoreNotFound, list } from "../controller.ts";
import type { Plan } from "../controller.ts";
import { omitEmpty } from "../equality.ts";
import { sum } from "./replica-proposals.ts";
import type { Sample, Workload } from "./replica-proposals.ts";
import { qualifiedName, requireResource } from "./scale-subresource.ts";

interface PodMetrics extends KubeObject {
  timestamp?: string;
  window?: string;
  containers?: { name: string; usage?: Record<string, string> }[];
}

interface MetricValue {
  describedObject?: { name?: string };
  value: string;
}

interface Answer {
  versions?: { version: string }[];
  items?: MetricValue[];
}

const podMetrics: Resource<PodMetrics> = {
  group: "metrics.k8s.io",
  version: "v1beta1",
  plural: "pods",
  kind: "PodMetrics",
  namespaced: true,
};
const customGroup = "custom.metrics.k8s.io";
const externalGroup = "external.metrics.k8s.io";

/** Returns the usage by pod name. A pod has no sample unless every container that counts has one. */
export function* resourceSamples(
  { namespace, selector }: Workload,
  resource: string,
  container: string | undefined,
): Plan<Map<string, Sample>> {
  const items = yield* fetchItems(
    "resource",
    list(podMetrics, namespace, selector),
    qualifiedName(podMetrics),
  );
  const samples = new Map<string, Sample>();
  for (const { metadata, containers, timestamp, window } of items) {
    const usage = (containers ?? [])
      .filter(({ name }) => name === (container ?? name))
      .map((each) => each.usage?.[resource]);
    if (usage.length === 0 || !usage.every((each) => each !== undefined)) continue;
    const sample: Sample = { value: sum(usage.map(quantityMilliValue)) };
    if (resource === "cpu")
      sample.sinceMs = (Date.parse(timestamp ?? "") || 0) - parseGoDurationMs(window ?? "0");
    samples.set(metadata.name ?? "", sample);
  }
  return samples;
}

export function* podSamples(
  { namespace, selector }: Workload,
  metric: MetricIdentifier,
): Plan<Map<string, Sample>> {
  const path = `namespaces/${namespace}/pods/*/${segment(metric.name)}`;
  const items = yield* fetchItems("custom", customItems(path, metric, selector));
  return new Map(
    items.map(({ describedObject, value }) => [
      describedObject?.name ?? "",
      { value: quantityMilliValue(value) },
    ]),
  );
}

export function* objectValue(
  { namespace }: Workload,
  metric: MetricIdentifier,
  object: CrossVersionObjectReference,
): Plan<number> {
  const [objectName, metricName] = [segment(object.name), segment(metric.name)];
  function* request(): Plan<MetricValue[]> {
    const resource = qualifiedName(requireResource(yield* discover(), object));
    // The only Namespace whose metrics an autoscaler can read is its own.
    const subject = resource === "namespaces" ? "metrics" : `${resource}/${objectName}`;
    return yield* customItems(`namespaces/${namespace}/${subject}/${metricName}`, metric);
  }
  const [first] = yield* fetchItems("custom", request());
  return quantityMilliValue(first!.value);
}

export function* externalValue({ namespace }: Workload, metric: MetricIdentifier): Plan<number> {
  const path = `/apis/${externalGroup}/v1beta1/namespaces/${namespace}/${segment(metric.name)}`;
  const request = getItems(path, { labelSelector: selectorOf(metric) });
  const items = yield* fetchItems("external", request, `${metric.name}.${externalGroup}`);
  return sum(items.map(({ value }) => quantityMilliValue(value)));
}

function* customItems(path: string, metric: MetricIdentifier, labelSelector?: string): Plan<MetricValue[]> {
  const group = yield* ignoreNotFound(getPath(`/apis/${customGroup}`, {}));
  const version = ["v1beta2", "v1beta1"].find((name) =>
    group?.versions?.some((each) => each.version === name),
  );
  if (version === undefined) throw new Error(`no custom metrics API (${customGroup}) registered`);
  return yield* getItems(`/apis/${customGroup}/${version}/${path}`, {
    labelSelector,
    metricLabelSelector: selectorOf(metric),
  });
}

/** Gives failures the texts that upstream's events have. `resource` names what a 404 refers to. */
function* fetchItems<T>(api: string, request: Plan<T[]>, resource?: string): Plan<T[]> {
  let items: T[];
  try {
    items = yield* request;
  } catch (error) {
    const isMissing = resource !== undefined && hasReason(error, "NotFound");
    const cause = isMissing
      ? `the server could not find the requested resource (get ${resource})`
      : errorMessage(error);
    throw new Error(`unable to fetch metrics from ${api} metrics API: ${cause}`, { cause: error });
  }
  if (items.length === 0) throw new Error(`no metrics returned from ${api} metrics API`);
  return items;
}

function* getItems(path: string, query: Record<string, string | undefined>): Plan<MetricValue[]> {
  return (yield* getPath(path, omitEmpty(query) as Record<string, string>)).items ?? [];
}

function* getPath(path: string, query: Record<string, string>): Plan<Answer> {
  return (yield { type: "getPath", path, query }) as Answer;
}

function selectorOf({ selector }: MetricIdentifier): string {
  return formatRequirements(requirementsOf(selector) ?? []);
}

/** Names from the annotations of autoscaling/v1 may have been stored without validation. */
function segment(name: string): string {
  const [problem] = name ? pathSegmentErrors(name) : ["may not be empty"];
  if (problem !== undefined) throw new Error(`invalid name "${name}": ${problem}`);
  return encodeURIComponent(name);
}
