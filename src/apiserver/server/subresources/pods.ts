/**
 * Implements the pod subresources binding, which assigns a node, and eviction, which deletes a pod if its
 * PodDisruptionBudget allows it.
 */
import { StatusError } from "#lib/base/errors.ts";
import { describeErrors, invalid, notSupported, required } from "#kube/kinds/field-error.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { validateAnnotations, validateLabels } from "#kube/kinds/metadata.ts";
import { dnsSubdomainErrors } from "#kube/kinds/names.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { updateManagedFields } from "#kube/patch/apply/managed-fields.ts";
import type { HandlerResult } from "#apiserver/codec/handler-result.ts";
import { deleteOne } from "../rest/delete.ts";
import { checkDeletePreconditions, checkUpdatePreconditions } from "../rest/preconditions.ts";
import { ensureNamespace, normalForm, resetFieldsOf } from "../rest/write.ts";
import { readDeleteOptions, readWriteOptions } from "../rest/write-options.ts";
import type { DeleteOptions } from "../rest/write-options.ts";
import { storedOf, storageLocation } from "#apiserver/registry/stored.ts";
import {
  badRequest,
  conflictError,
  forbiddenError,
  notFoundError,
  unclassifiedError,
} from "#lib/base/status.ts";
import { decodeObject } from "#apiserver/codec/body.ts";
import { admitPosted } from "./admit.ts";
import type { VerbHandlers } from "../routing/endpoints.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { timestamp } from "#kube/kinds/time.ts";

interface PodObject extends KubeObject {
  spec: { nodeName?: string; schedulingGates?: unknown[] };
  status?: { phase?: string; nominatedNodeName?: string; conditions?: Condition[] };
}

interface Condition {
  type: string;
  status: string;
  reason?: string;
  message?: string;
  lastTransitionTime?: string | null;
  lastProbeTime?: string | null;
  observedGeneration?: number;
}

const createdStatus: HandlerResult = {
  type: "object",
  status: 201,
  resource: undefined,
  object: { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success", code: 201 },
};

export const bindingHandlers: VerbHandlers = {
  async create(core, request) {
    const options = readWriteOptions("CreateOptions", request.http, request.query);
    const expected = { group: "", version: "v1", kind: "Binding", schemaName: "io.k8s.api.core.v1.Binding" };
    const binding = decodeObject(request.http, expected, options.fieldValidation, request.warnings);
    request.audit?.recordRequestObject(binding);
    ensureNamespace(request, binding);
    const name =
      request.resource.kind.plural === "bindings" ? (binding.metadata.name ?? "") : request.info.name;
    if (name === "") throw badRequest("Name parameter required.");
    if (binding.metadata.name !== name) throw badRequest("name in URL does not match name in Binding object");
    const nodeName = targetOf(binding);
    await admitPosted(core, request, { name, object: binding, bodyKind: expected, options });
    const pods = core.registry.builtIn("", "pods");
    const location = storageLocation(pods, request.namespace, name);
    const control = {
      dryRun: options.dryRun,
      fenceTerm: options.fenceTerm,
      authorRecorder: request.authorRecorder,
    };
    await core.store.update(location, control, (current) => {
      if (current === undefined) throw notFoundError(location.groupResource, name);
      const pod = current.object as PodObject;
      checkUpdatePreconditions(location, binding.metadata, pod, options.dryRun);
      checkBindable(pod);
      bind(pod, binding, nodeName, request.now);
      return { type: "put", object: normalForm(pods, pod) };
    });
    return createdStatus;
  },
};

/** Returns the target node's name. Upstream sets no status reason on these errors, so they are returned as 500. */
function targetOf(binding: KubeObject): string {
  const { kind = "", name = "" } = (binding["target"] ?? {}) as { kind?: string; name?: string };
  const isNode = kind === "" || kind === "Node";
  const errors = isNode ? [] : [notSupported("target.kind", kind, ["Node", "<empty>"])];
  if (name === "") errors.push(required("target.name"));
  else if (isNode) errors.push(...dnsSubdomainErrors(name).map((each) => invalid("target.name", name, each)));
  errors.push(
    ...validateAnnotations(binding.metadata.annotations, "metadata.annotations"),
    ...validateLabels(binding.metadata.labels, "metadata.labels"),
  );
  if (errors.length > 0) throw unclassifiedError(describeErrors(errors));
  return name;
}

function checkBindable(pod: PodObject): void {
  const name = pod.metadata.name ?? "";
  const conflict = (detail: string): StatusError =>
    conflictError({ group: "", resource: "pods/binding" }, name, detail);
  if (pod.metadata.deletionTimestamp !== undefined) {
    throw conflict(`pod ${name} is being deleted, cannot be assigned to a host`);
  }
  if ((pod.spec.nodeName ?? "") !== "")
    throw conflict(`pod ${name} is already assigned to node ${JSON.stringify(pod.spec.nodeName)}`);
  if ((pod.spec.schedulingGates ?? []).length > 0) {
    throw conflict(`pod ${name} has non-empty .spec.schedulingGates`);
  }
}

function bind(pod: PodObject, binding: KubeObject, nodeName: string, now: string): void {
  pod.spec.nodeName = nodeName;
  delete pod.status?.nominatedNodeName;
  if (binding.metadata.labels !== undefined)
    pod.metadata.labels = { ...pod.metadata.labels, ...binding.metadata.labels };
  if (binding.metadata.annotations !== undefined) {
    pod.metadata.annotations = { ...pod.metadata.annotations, ...binding.metadata.annotations };
  }
  pod.status ??= {};
  const conditions = (pod.status.conditions ??= []);
  const scheduled = conditions.find((each) => each.type === "PodScheduled");
  if (scheduled === undefined) {
    conditions.push({ type: "PodScheduled", status: "True", lastProbeTime: null, lastTransitionTime: now });
    return;
  }
  if (scheduled.status !== "True") scheduled.lastTransitionTime = now;
  scheduled.status = "True";
  delete scheduled.reason;
  delete scheduled.message;
}

interface BudgetObject extends KubeObject {
  spec: { selector?: LabelSelector; unhealthyPodEvictionPolicy?: string };
  status?: {
    observedGeneration?: number;
    disruptionsAllowed: number;
    currentHealthy: number;
    desiredHealthy: number;
    expectedPods: number;
    disruptedPods?: Record<string, string>;
    conditions?: Condition[];
  };
}

const maxDisruptedPods = 2000;

export const evictionHandlers: VerbHandlers = {
  async create(core, request) {
    const options = readWriteOptions("CreateOptions", request.http, request.query);
    const expected = {
      group: "policy",
      version: "v1",
      kind: "Eviction",
      // `kubectl drain` before 1.22, such as the one in Debian 12, sends this version.
      olderVersion: "policy/v1beta1",
      schemaName: "io.k8s.api.policy.v1.Eviction",
    };
    const eviction = decodeObject(request.http, expected, options.fieldValidation, request.warnings);
    request.audit?.recordRequestObject(eviction);
    const name = request.info.name;
    ensureNamespace(request, eviction);
    if (eviction.metadata.name !== name)
      throw badRequest("name in URL does not match name in Eviction object");
    const rawOptions = (eviction["deleteOptions"] as Record<string, unknown> | undefined) ?? {};
    const parsedOptions = readDeleteOptions(request.http, new URLSearchParams(), rawOptions);
    const deleteOptions = { ...parsedOptions, dryRun: parsedOptions.dryRun || options.dryRun };
    await admitPosted(core, request, { name, object: eviction, bodyKind: expected, options });
    const location = storageLocation(request.resource, request.namespace, name);
    const entry = await core.store.readNewest(location);
    if (entry === undefined) throw notFoundError(location.groupResource, name);
    const pod = entry.decode() as PodObject;
    if (needsBudget(pod)) {
      core.checkEviction?.(core.registry, pod.spec.nodeName ?? "", request.warnings);
      await consumeBudget(core, request, pod, deleteOptions.dryRun);
    }
    if (!deleteOptions.dryRun) {
      await markAsDisrupted(core, request, pod, deleteOptions);
      delete deleteOptions.preconditions?.resourceVersion;
    }
    await deleteOne(core, request, name, { ...deleteOptions, isAdmitted: true });
    return createdStatus;
  },
};

/** Adds the DisruptionTarget condition, which Job pod failure policies use. This changes the pod's resourceVersion. */
async function markAsDisrupted(
  core: ApiCore,
  request: ResourceRequest,
  evicted: PodObject,
  options: DeleteOptions,
): Promise<void> {
  const location = storageLocation(request.resource, request.namespace, request.info.name);
  await core.store.update(location, { authorRecorder: request.authorRecorder }, (current) => {
    const pod = (current?.object ?? evicted) as PodObject;
    if (pod.metadata.uid !== evicted.metadata.uid) throw notFoundError(location.groupResource, location.name);
    checkDeletePreconditions(request.resource, { object: pod }, options);
    pod.status ??= {};
    const conditions = (pod.status.conditions ??= []);
    const existing = conditions.find((each) => each.type === "DisruptionTarget");
    const condition: Condition = {
      type: "DisruptionTarget",
      status: "True",
      lastProbeTime: null,
      lastTransitionTime: existing?.status === "True" ? (existing.lastTransitionTime ?? null) : request.now,
      reason: "EvictionByEvictionAPI",
      message: "Eviction API: evicting",
    };
    if (existing === undefined) conditions.push(condition);
    else Object.assign(existing, condition);
    return { type: "put", object: pod };
  });
}

/** Evicting a pending, finished or terminating pod is not a disruption. */
function needsBudget(pod: PodObject): boolean {
  const phase = pod.status?.phase;
  if (phase === "Succeeded" || phase === "Failed" || phase === "Pending") return false;
  return pod.metadata.deletionTimestamp === undefined;
}

async function consumeBudget(
  core: ApiCore,
  request: ResourceRequest,
  pod: PodObject,
  dryRun: boolean,
): Promise<void> {
  const budgets = core.registry.builtIn("policy", "poddisruptionbudgets");
  const covering = storedOf(budgets)
    .cache.list(request.namespace)
    .filter((entry) =>
      matchesLabelSelector((entry.decode() as BudgetObject).spec.selector, pod.metadata.labels),
    );
  if (covering.length > 1) {
    throw unclassifiedError(
      "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
    );
  }
  const budget = covering[0];
  if (budget === undefined) return;
  const location = storageLocation(budgets, request.namespace, budget.name);
  await core.store.update(location, { dryRun }, (current) => {
    if (current === undefined) throw notFoundError(location.groupResource, budget.name);
    const object = current.object as BudgetObject;
    if (canEvictUnhealthy(object, pod)) return { type: "put", object };
    checkBudget(object);
    const live = structuredClone(object);
    countDisruption(object, request.info.name, timestamp(core.clock.nowMs()));
    updateManagedFields({
      live,
      updated: object,
      manager: "kube-apiserver",
      subresource: "status",
      apiVersion: budgets.groupVersion,
      schema: findSchema(budgets.kind.schemaName),
      now: request.now,
      resetFields: resetFieldsOf(budgets, "status"),
    });
    return { type: "put", object: normalForm(budgets, object) };
  });
}

function canEvictUnhealthy(budget: BudgetObject, pod: PodObject): boolean {
  if (isReady(pod)) return false;
  if (budget.spec.unhealthyPodEvictionPolicy === "AlwaysAllow") return true;
  const status = budget.status;
  return status !== undefined && status.currentHealthy >= status.desiredHealthy && status.desiredHealthy > 0;
}

function checkBudget(budget: BudgetObject): void {
  const name = budget.metadata.name ?? "";
  const status = budget.status;
  if ((status?.observedGeneration ?? 0) < (budget.metadata.generation ?? 0)) {
    throw tooManyDisruptions(`The disruption budget ${name} is still being processed by the server.`, 10);
  }
  if (status === undefined) return;
  if (status.disruptionsAllowed < 0) throw brokenBudget(name, "pdb disruptions allowed is negative");
  if (Object.keys(status.disruptedPods ?? {}).length > maxDisruptedPods)
    throw brokenBudget(
      name,
      "DisruptedPods map too big - too many evictions not confirmed by PDB controller",
      "too many pending evictions not confirmed by PDB controller",
    );
  if (status.disruptionsAllowed === 0)
    throw tooManyDisruptions(`The disruption budget ${name} ${exhaustionReason(status)}`, undefined);
}

function brokenBudget(name: string, detail: string, cause = detail): StatusError {
  const error = forbiddenError({ group: "policy", resource: "poddisruptionbudget" }, name, detail);
  const message = `The disruption budget ${name} does not allow evicting pods currently: ${cause}`;
  return new StatusError(error.reason, error.message, {
    details: { ...error.details, causes: [{ reason: "DisruptionBudget", message }] },
  });
}

function exhaustionReason({
  conditions,
  currentHealthy,
  desiredHealthy,
}: NonNullable<BudgetObject["status"]>): string {
  const denial = "does not allow evicting pods currently";
  const cause = conditions?.find(
    ({ type, status, message }) => type === "DisruptionAllowed" && status === "False" && message,
  );
  if (cause?.reason === "SyncFailed") return `${denial} because it failed sync: ${cause.message}`;
  if (currentHealthy <= desiredHealthy)
    return `needs ${desiredHealthy} healthy pods and has ${currentHealthy} currently`;
  return cause === undefined ? denial : `${denial} (${cause.reason}): ${cause.message}`;
}

function tooManyDisruptions(message: string, retryAfterSeconds: number | undefined): StatusError {
  return new StatusError(
    "TooManyRequests",
    "Cannot evict pod as it would violate the pod's disruption budget.",
    {
      details: {
        causes: [{ reason: "DisruptionBudget", message }],
        ...(retryAfterSeconds === undefined ? {} : { retryAfterSeconds }),
      },
    },
  );
}

function countDisruption(budget: BudgetObject, podName: string, now: string): void {
  const status = budget.status;
  if (status === undefined) return;
  status.disruptionsAllowed--;
  status.disruptedPods = { ...status.disruptedPods, [podName]: now };
  if (status.disruptionsAllowed > 0) return;
  const conditions = (status.conditions ??= []);
  const existing = conditions.find((each) => each.type === "DisruptionAllowed");
  const generation = status.observedGeneration ?? 0;
  const condition: Condition = {
    type: "DisruptionAllowed",
    status: "False",
    observedGeneration: generation,
    lastTransitionTime: existing?.status === "False" ? (existing.lastTransitionTime ?? now) : now,
    reason: "InsufficientPods",
    message: "",
  };
  if (existing === undefined) conditions.push(condition);
  else Object.assign(existing, condition);
}
