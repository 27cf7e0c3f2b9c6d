/** Reports what depends on the Services in front of the distribution's ingress controller. */
import { ingressMetadata } from "#addons/ingress/names.ts";
import { requestedIpsAnnotation } from "#kube/kinds/core/load-balancing.ts";
import { matchesSelectorMap } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { Draft } from "./draft.ts";
import { nameOf, templateOf } from "./inventory.ts";
import { poolAddressesOf } from "./load-balancers.ts";

export function checkControllerServices(draft: Draft, controllers: readonly KubeObject[]): void {
  const selectsController = ({ metadata, spec }: Service): boolean =>
    spec?.selector !== undefined &&
    controllers.some(
      (each) =>
        each.metadata.namespace === metadata.namespace &&
        matchesSelectorMap(spec.selector, templateOf(each)?.metadata?.labels),
    );
  for (const service of draft.source.list<Service>("Service").filter(selectsController)) {
    checkAddress(draft, service);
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

/** MicroK8s' users write such a Service themselves. Its copy has no endpoints, but holds the address. */
function checkAddress(draft: Draft, service: KubeObject & Service): void {
  const addresses = poolAddressesOf(draft, service).join();
  const isCopied = draft.copyOf(service) !== undefined;
  const patch = JSON.stringify({
    metadata: { annotations: { [requestedIpsAnnotation]: addresses } },
    spec: { type: "LoadBalancer", externalTrafficPolicy: "Local" },
  });
  if (addresses !== "")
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
