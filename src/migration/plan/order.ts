/**
 * Orders the writes of a migration. It refines the order of `trivet undelete` for a cluster in which no operator and
 * no webhook server runs yet.
 */
import { matchesSelectorMap } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { MutatingWebhook } from "#kube/kinds/types/admissionregistration-v1.d.ts";
import type { Service, ServiceSpec } from "#kube/kinds/types/core-v1.d.ts";
import { isBuiltIn } from "#ops/undo/plan/catalog.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { crdType, definedType, typeOf } from "#ops/undo/plan/identity.ts";
import { groupIntoStages, stageOf } from "#ops/undo/plan/order.ts";
import { providedTypes } from "./existing.ts";
import { Inventory, templateOf } from "./inventory.ts";
import { isMigratedFrom } from "./marks.ts";
import type { Copy, Stage } from "./plan.ts";

/** A batch either writes copies concurrently, or waits for a pod of each webhook's Service. */
type Batch = { copies: Copy[] } | { services: KubeObject[]; until: "created" | "ready" };

const routingTypes = /^(Service|Endpoints|EndpointSlice\.discovery\.k8s\.io|Ingress\.networking\.k8s\.io)$/;

export function stageFor(object: KubeObject, target: Inventory, sourceId: string): Stage {
  const type = typeOf(object);
  // A custom resource has no effect until its operator runs. If Trivet already has the CRD, it may have the operator.
  const hasEffect = isBuiltIn(type)
    ? routingTypes.test(type) || isWorkload(object) || isAdmission(object)
    : providedTypes.test(type) ||
      target.list(crdType).some((crd) => definedType(crd) === type && !isMigratedFrom(crd, sourceId));
  return hasEffect ? "workloads" : "configuration";
}

export function batchesOf(all: readonly Copy[], stage: Stage): Batch[] {
  const remaining = new Set(all.filter((copy) => copy.stage === stage));
  const take = (matches: (past: KubeObject) => boolean): Batch[] => {
    const taken = [...remaining].filter(({ past }) => matches(past));
    for (const copy of taken) remaining.delete(copy);
    return groupIntoStages(taken).map((copies) => ({ copies }));
  };
  if (stage === "configuration") return take(() => true);
  const copied = new Inventory(all.map(({ past }) => past));
  const injectors = copied
    .list("MutatingWebhookConfiguration.admissionregistration.k8s.io")
    .filter(interceptsPods);
  const injectorServices = servicesOf(injectors, copied);
  const isOperand = (object: KubeObject): boolean =>
    copied.lineageOf(object).some((each) => !isBuiltIn(typeOf(each)));
  // An operator that starts before its workloads exist would create them a second time.
  const takeWorkloads = (matches: (past: KubeObject) => boolean): Batch[] => [
    ...take((each) => !isAdmission(each) && matches(each) && isOperand(each)),
    ...take((each) => !isAdmission(each) && matches(each)),
  ];
  return [
    ...take((each) => routingTypes.test(typeOf(each)) && !isPendingBalancer(each)),
    // These take any free address or port, so they must follow the Services that keep theirs.
    ...take(isPendingBalancer),
    // A pod that is created before these webhooks work would lack its sidecars.
    ...takeWorkloads(({ metadata }) =>
      injectorServices.some((each) => each.metadata.namespace === metadata.namespace),
    ),
    { services: injectorServices, until: "created" },
    ...take((each) => injectors.includes(each) || typeOf(each).startsWith("MutatingAdmissionPolicy")),
    { services: injectorServices, until: "ready" },
    ...takeWorkloads(() => true),
    // A webhook could block its own server's pods. Some servers become ready only after their webhook exists.
    { services: servicesOf(copied.objects.filter(isAdmission), copied), until: "created" },
    ...take(() => true),
  ];
}

/** Reports whether the object can reject or redirect API requests. */
export function isAdmission(object: KubeObject): boolean {
  return stageOf({ action: "create", object }) === "admission-and-aggregation";
}

function isPendingBalancer(object: KubeObject): boolean {
  const { spec, status } = object as Service;
  return (
    typeOf(object) === "Service" && spec?.type === "LoadBalancer" && !status?.loadBalancer?.ingress?.length
  );
}

function isWorkload(object: KubeObject): boolean {
  return stageOf({ action: "create", object }) === "workloads";
}

export function webhooksOf(configuration: KubeObject): MutatingWebhook[] {
  return (configuration["webhooks"] ?? []) as MutatingWebhook[];
}

function interceptsPods(configuration: KubeObject): boolean {
  return webhooksOf(configuration)
    .flatMap(({ rules = [] }) => rules)
    .some(
      ({ apiGroups = [], resources = [] }) =>
        apiGroups.some((each) => ["", "*"].includes(each)) &&
        resources.some((each) => ["pods", "*", "*/*"].includes(each)),
    );
}

/** Returns the Services of the webhooks. Those for which no copied workload will have a pod are not worth a wait. */
function servicesOf(configurations: readonly KubeObject[], copied: Inventory): KubeObject[] {
  const services = configurations
    .flatMap(webhooksOf)
    .flatMap(
      ({ clientConfig: { service } }) => copied.get("Service", service?.namespace, service?.name) ?? [],
    );
  return [...new Set(services)].filter((service) => {
    const { selector } = specOf<ServiceSpec>(service);
    const isBackend = (each: KubeObject): boolean =>
      each.metadata.namespace === service.metadata.namespace &&
      valueAt(each, ["spec", "replicas"]) !== 0 &&
      matchesSelectorMap(selector, templateOf(each)?.metadata?.labels);
    return selector !== undefined && copied.objects.some(isBackend);
  });
}
