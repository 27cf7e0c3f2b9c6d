/** Enables Trivet's ingress controller in place of the distribution's, and reports the settings that it lacks. */
import { className } from "#ingress/names.ts";
import { nginxPrefix } from "#ingress/plan/annotation-names.ts";
import { compatibilityClasses } from "#kube/contracts/compatibility-classes.ts";
import { type AliasView, selectsProxy } from "#kube/contracts/policy-aliases.ts";
import { defaultIngressClass } from "#kube/kinds/default-class.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Ingress, NetworkPolicy, NetworkPolicyPeer } from "#kube/kinds/types/networking-v1.d.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import type { Draft } from "./draft.ts";
import { previewRoutes } from "./ingress-preview.ts";
import { translateControllerServices } from "./ingress-services.ts";
import { containersOf, dataOf, groupOf, nameOf, templateOf } from "./inventory.ts";
import { translateNginxSettings } from "./nginx-settings.ts";
import { runsTraefik } from "./traefik.ts";

const classType = "IngressClass.networking.k8s.io";
const gatewayGroup = "gateway.networking.k8s.io";

export function checkIngress(draft: Draft): void {
  const controllers = draft.source.objects.filter(
    (each) =>
      templateOf(each) &&
      /^(traefik|nginx-ingress-microk8s-controller)$/.test(nameOf(each)) &&
      !draft.copyOf(each),
  );
  const traefik = draft.workloadsWhere(({ object }) => runsTraefik(object));
  if (draft.target.get(classType, undefined, className))
    draft.reportLostProtection(
      traefik,
      "Trivet's ingress is enabled. It holds ports 80 and 443 of the nodes, and SERVES INGRESSES WITHOUT TRAEFIK'S RULES.",
      'Before you migrate, run "trivet disable ingress".',
    );
  const adopted = adoptIngresses(draft, controllers, traefik.length > 0);
  if (adopted.length > 0) draft.enable("ingress");
  translateNginxSettings(draft, adopted);
  if (controllers.some(runsTraefik)) keepPlainHttp(draft, adopted);
  previewRoutes(draft, adopted);
  checkGateways(draft);
  checkPolicies(draft, controllers);
  if (adopted.length > 0 || draft.objects(`HTTPRoute.${gatewayGroup}`).length > 0) {
    checkGlobalProtections(draft);
    translateControllerServices(draft, controllers);
  }
  checkNginx(draft);
}

/** Returns the Ingresses that Trivet takes over from `controllers`. */
function adoptIngresses(
  draft: Draft,
  controllers: readonly KubeObject[],
  hasTraefik: boolean,
): (KubeObject & Ingress)[] {
  const classes = draft.objects(classType);
  const classOf = ({ spec, metadata }: Ingress): string | undefined =>
    spec?.ingressClassName ??
    metadata.annotations?.["kubernetes.io/ingress.class"] ??
    defaultIngressClass(classes);
  const classless = draft
    .objects<Ingress>("Ingress.networking.k8s.io")
    .filter((ingress) => !classes.some((each) => nameOf(each) === classOf(ingress)));
  // Trivet's proxy would take ports 80 and 443 from a copied controller. Traefik needs no IngressClass.
  const hasOnlyOwnController = controllers.length === 0 && (classes.length > 0 || hasTraefik);
  if (hasOnlyOwnController && !draft.target.get(classType, undefined, className)) return [];
  const provided = [
    undefined,
    className,
    ...compatibilityClasses.IngressClass.names,
    ...draft.target.list(classType).map(nameOf),
  ];
  const adopted = classless.filter((each) => provided.includes(classOf(each)));
  draft.report(
    classless.filter((each) => !provided.includes(classOf(each))),
    "Trivet does not serve these Ingresses, because their IngressClass will not exist.",
    `Unless your own controller serves them, set ingressClassName to ${className}.`,
  );
  const isDormant = (ingress: Ingress): boolean =>
    ![undefined, className, ...controllers.map(nameOf)].includes(classOf(ingress)) &&
    !draft.source.get(classType, undefined, classOf(ingress)) &&
    !ingress.status?.loadBalancer?.ingress?.length;
  draft.reportLostProtection(
    adopted.filter(isDormant),
    "These Ingresses have neither an IngressClass nor an address in the source, but TRIVET WILL PUBLISH THEM.",
    "Before you migrate, delete them, or give them a class that the source has.",
  );
  return adopted;
}

/** Traefik also serves a host with a certificate over HTTP, where Trivet would redirect. */
function keepPlainHttp(draft: Draft, ingresses: readonly (KubeObject & Ingress)[]): void {
  for (const ingress of ingresses.filter(({ spec }) => spec?.tls?.length)) {
    ingress.metadata.annotations![`${nginxPrefix}ssl-redirect`] = "false";
    draft.copyOf(ingress)!.notes.push("does not redirect to HTTPS, as with Traefik");
  }
}

function checkPolicies(draft: Draft, controllers: readonly KubeObject[]): void {
  const selectsController = ({ namespaceSelector, podSelector }: NetworkPolicyPeer): boolean =>
    controllers.some(
      (each) =>
        matchesLabelSelector(
          namespaceSelector,
          draft.source.get("Namespace", undefined, each.metadata.namespace)?.metadata.labels,
        ) && matchesLabelSelector(podSelector ?? {}, templateOf(each)?.metadata?.labels),
    );
  const aliases = aliasesAfter(draft);
  const losesProxy = (peers: NetworkPolicyPeer[] = []): boolean =>
    peers.some(selectsController) && !peers.some((peer) => selectsProxy(peer, aliases));
  draft.report(
    draft
      .objects<NetworkPolicy>("NetworkPolicy.networking.k8s.io")
      .filter(({ spec }) => spec?.ingress?.some(({ from }) => losesProxy(from))),
    "These NetworkPolicies admit the pods of the old ingress controller, but Trivet's proxy runs on the nodes.",
    'With several nodes, add a rule as in "Allow the ingress proxy" in the manual.',
  );
}

/** Describes the cluster after the migration. */
function aliasesAfter(draft: Draft): AliasView {
  const all = (type: string): KubeObject[] => [...draft.target.list(type), ...draft.objects(type)];
  return {
    namespaceLabels: (name) => all("Namespace").find((each) => nameOf(each) === name)?.metadata.labels,
    podLabels: (namespace) =>
      ["Deployment.apps", "DaemonSet.apps", "StatefulSet.apps"]
        .flatMap(all)
        .filter(({ metadata }) => metadata.namespace === namespace)
        .map((each) => templateOf(each)?.metadata?.labels),
    ingressControllers: all(classType).flatMap(
      (each) => specOf<{ controller: string }>(each).controller ?? [],
    ),
  };
}

/** These apply to every route without a trace on it, so Trivet's ingress cannot refuse the routes. */
function checkGlobalProtections(draft: Draft): void {
  const settings = draft.source.get("ConfigMap", "ingress", "nginx-load-balancer-microk8s-conf");
  const hasSnippet = ["http-snippet", "location-snippet"].some((key) => dataOf(settings)[key]);
  draft.reportLostProtection(
    settings && hasSnippet && !draft.copyOf(settings) ? [settings] : [],
    "The old ingress controller applies snippets to all routes. TRIVET WILL SERVE THE ROUTES WITHOUT THEM.",
    "Before you migrate, add the equivalent ingress-nginx annotations to each Ingress.",
  );
}

function checkNginx(draft: Draft): void {
  const left = draft.source.objects.filter(
    (each) => each.metadata.namespace === "ingress" && !draft.copyOf(each),
  );

  draft.report(
    left.filter(
      (each) =>
        /^nginx-ingress-(tcp|udp)-microk8s-conf$/.test(nameOf(each)) && Object.keys(dataOf(each)).length > 0,
    ),
    "Trivet's ingress controller does not forward TCP and UDP ports.",
    "Give the Services that are listed there the type LoadBalancer.",
  );

  draft.report(
    left.filter(
      (each) =>
        each.kind === "DaemonSet" &&
        containersOf(templateOf(each)?.spec).some(({ args = [] }) =>
          args.some((arg) => /^--default-ssl-certificate=./.test(arg)),
        ),
    ),
    "The default certificate of ingress-nginx is not translated.",
    "Name a Secret in spec.tls of each Ingress.",
  );
}

function checkGateways(draft: Draft): void {
  const isLeft = (kind: string, namespace: string | undefined, name: string | undefined): boolean => {
    const object = draft.source.get(`${kind}.${gatewayGroup}`, namespace, name);
    return object !== undefined && !draft.copyOf(object);
  };
  for (const { object, notes } of draft.plan.copies.filter((each) => groupOf(each.object) === gatewayGroup)) {
    const spec = specOf<{ gatewayClassName: string; parentRefs: { namespace?: string; name: string }[] }>(
      object,
    );
    if (isLeft("GatewayClass", undefined, spec.gatewayClassName)) {
      notes.push(
        `the class ${spec.gatewayClassName} becomes ${className}; clients connect to the listeners' own ports`,
      );
      spec.gatewayClassName = className;
      draft.enable("ingress");
    }
    if (
      spec.parentRefs?.some(({ namespace = object.metadata.namespace, name }) =>
        isLeft("Gateway", namespace, name),
      )
    ) {
      draft.report(
        [object],
        "These routes attach to the distribution's Gateway, which is left behind.",
        `Create a Gateway with the same name and the class ${className}.`,
      );
      draft.enable("ingress");
    }
  }
}
