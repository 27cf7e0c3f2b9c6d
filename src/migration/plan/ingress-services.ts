/** Moves the address of the distribution's ingress controller to Trivet's, and reports what depends on its Services. */
import { ingressMetadata } from "#ingress/names.ts";
import { requestedIpsAnnotation } from "#kube/contracts/load-balancing.ts";
import { matchesSelectorMap } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { Draft } from "./draft.ts";
import { nameOf, templateOf } from "./inventory.ts";
import { poolAddressesOf } from "./load-balancers.ts";

export function translateControllerServices(draft: Draft, controllers: readonly KubeObject[]): void {
  const selectsController = ({ metadata, spec }: Service): boolean =>
    spec?.selector !== undefined &&
    controllers.some(
      (each) =>
        each.metadata.namespace === metadata.namespace &&
        matchesSelectorMap(spec.selector, templateOf(each)?.metadata?.labels),
    );
  for (const service of draft.source.list<Service>("Service").filter(selectsController)) {
    moveAddress(draft, service);
    const hostname = `${nameOf(service)}.${service.metadata.namespace}`;
    draft.report(
      draft.objectsContaining(hostname),
      `These objects contain ${hostname}, a Service of the old ingress controller.`,
      `Replace it with ${ingressMetadata.name}.${ingressMetadata.namespace}.`,
    );
    if (service.spec?.loadBalancerSourceRanges?.length)
      draft.reportLostProtection(
        [service],
        "This Service limits the clients of the old ingress controller. TRIVET'S INGRESS ADMITS EVERY CLIENT ON EVERY NODE.",
        "Before you migrate, set allowlist-source-range on each Ingress.",
      );
  }
}

/** Returns the merge patch that gives pool addresses to the Service of Trivet's ingress. */
export function ingressServicePatch(addresses: string): KubeObject {
  return {
    metadata: { annotations: { [requestedIpsAnnotation]: addresses } },
    spec: { type: "LoadBalancer", externalTrafficPolicy: "Local" },
  };
}

/** MicroK8s' users may have written the Service themselves. Its copy has no endpoints, but holds the address. */
function moveAddress(draft: Draft, service: KubeObject & Service): void {
  const addresses = poolAddressesOf(draft, service).join();
  const isCopied = draft.copyOf(service) !== undefined;
  const patch = JSON.stringify(ingressServicePatch(addresses));
  if (addresses !== "" && canTakeOver(draft, addresses)) draft.plan.settings.ingressAddresses = addresses;
  else if (addresses !== "")
    draft.report(
      [service],
      `Clients reach the old ingress controller at ${addresses}, but Trivet's listens on the nodes' addresses.`,
      `Right after the migration, ${isCopied ? "delete this Service from Trivet and " : ""}run: kubectl -n ${ingressMetadata.namespace} patch service ${ingressMetadata.name} -p '${patch}'`,
    );
  else if (isCopied || service.spec?.type === "NodePort")
    draft.report(
      [service],
      "These Services lead to the old ingress controller, which is left behind.",
      "Point their clients at ports 80 and 443 of Trivet's nodes.",
    );
}

/** The addresses must not stay with a copied Service, and Trivet's ingress must not have others. */
function canTakeOver(draft: Draft, addresses: string): boolean {
  const live = draft.target.get("Service", ingressMetadata.namespace, ingressMetadata.name) as
    | Service
    | undefined;
  return (
    draft.plan.settings.addons.includes("ingress") &&
    draft.plan.settings.ingressAddresses === undefined &&
    ((live?.spec?.type ?? "ClusterIP") === "ClusterIP" ||
      live?.metadata.annotations?.[requestedIpsAnnotation] === addresses) &&
    draft.copies("Service").every(({ past }) => poolAddressesOf(draft, past as Service).join() !== addresses)
  );
}
