/**
 * Installs the Gateway API CRDs and the GatewayClass, and chooses the default IngressClass. Disabling the add-on does
 * not delete the CRDs or the GatewayClass. Objects that a user has installed or changed are never overwritten.
 */
import { unlessMissing } from "#addons/manager/custom/dynamic-client.ts";
import { create, find, ignoring } from "#control-plane/controllers/controller.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { defaultIngressClass } from "#kube/kinds/default-class.ts";
import { apiVersionOf } from "#kube/kinds/object.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import { gatewayApiCrds, crdRevision, revisionAnnotation } from "../definitions/definitions.ts";
import { className, controllerName } from "../names.ts";
import { resourceIn, triggeredByPlans } from "./plan-source.ts";
import type { PlanSource } from "./plan-source.ts";
import { builtIn, fieldManager } from "./resources.ts";

const defaultAnnotation = "ingressclass.kubernetes.io/is-default-class";

/** Creates missing CRDs and updates outdated ones. Several nodes may call this concurrently. */
export async function installCrds(client: Client): Promise<void> {
  for (const crd of gatewayApiCrds()) {
    const live = await unlessMissing(
      client.get(customResourceDefinitions, undefined, crd.metadata.name ?? ""),
    );
    if (live === undefined)
      await client
        .create(customResourceDefinitions, crd, { fieldManager })
        .catch(ignoreReasons("AlreadyExists"));
    else if (isUnmodifiedAndOutdated(live)) {
      const annotations = { ...live.metadata.annotations, ...crd.metadata.annotations };
      const updated = { ...live, metadata: { ...live.metadata, annotations }, spec: crd["spec"] };
      await client.update(customResourceDefinitions, updated, { fieldManager });
    }
  }
}

/** Creates a missing GatewayClass once in each term, and again if its CRD is installed again. */
export function gatewayClassController(plans: PlanSource): Controller {
  let installedIn: Resource | undefined;
  return {
    ...triggeredByPlans(plans, 0),
    name: "ingress-gateway-class",
    writes: [],
    *plan(view) {
      const resource = resourceIn(view, "GatewayClass");
      if (resource === undefined || resource === installedIn) return;
      const type = { apiVersion: apiVersionOf(resource), kind: resource.kind };
      const gatewayClass = { ...type, metadata: { name: className }, spec: { controllerName } };
      if ((yield* find(resource, undefined, className)) === undefined)
        yield* ignoring(["AlreadyExists"], create(resource, gatewayClass));
      installedIn = resource;
    },
  };
}

/**
 * Makes the built-in IngressClass the default unless another class is. Once the annotation is set, only users change
 * it.
 */
export async function decideDefaultClass(client: Client): Promise<void> {
  const { items } = await client.list(builtIn.IngressClass);
  const builtInClass = items.find(({ metadata }) => metadata.name === className);
  if (builtInClass === undefined || builtInClass.metadata.annotations?.[defaultAnnotation] !== undefined)
    return;
  const annotations = {
    [defaultAnnotation]: String([undefined, className].includes(defaultIngressClass(items))),
  };
  await client.patch(
    builtIn.IngressClass,
    undefined,
    className,
    "merge",
    { metadata: { annotations } },
    { fieldManager },
  );
}

function isUnmodifiedAndOutdated({ metadata: { annotations, managedFields = [] } }: KubeObject): boolean {
  const isUntouched = managedFields.every(
    (each) => each.manager === fieldManager || !each.fieldsV1?.["f:spec"],
  );
  return isUntouched && Number(annotations?.[revisionAnnotation]) < crdRevision;
}
