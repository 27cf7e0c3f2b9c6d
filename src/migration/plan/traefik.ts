/** Translates or reports what depends on the Traefik that the distribution bundles. */
import { nginxPrefix } from "#ingress/plan/annotation-names.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { Ingress, IngressServiceBackend } from "#kube/kinds/types/networking-v1.d.ts";
import type { Draft } from "./draft.ts";
import { containersOf, groupOf, nameOf } from "./inventory.ts";

const traefikPrefix = "traefik.ingress.kubernetes.io/";

/** `ingresses` are the copies of those that Traefik served. */
export function translateTraefik(draft: Draft, ingresses: readonly (KubeObject & Ingress)[]): void {
  checkResources(draft);
  draft.report(
    ingresses.filter(({ metadata }) => metadata.annotations?.[`${nginxPrefix}rewrite-target`]),
    "Trivet applies the rewrite-target annotation of these Ingresses, which Traefik ignores by default.",
    "If the application expects the original path, remove the annotation.",
  );
  for (const ingress of ingresses) {
    keepHttpsOnly(draft, ingress);
    checkBackendProtocols(draft, ingress);
  }
}

function checkResources(draft: Draft): void {
  const ownTraefik = draft.workloadsWhere(({ spec }) =>
    containersOf(spec).some(({ image = "" }) => /(^|[/-])traefik($|[:@])/.test(image)),
  );
  if (ownTraefik.length > 0) return;
  const remedy =
    'Use Ingresses or HTTPRoutes instead, or run "trivet disable ingress" and install Traefik\'s Helm chart.';
  draft.report(
    draft.plan.copies
      .map(({ object }) => object)
      .filter((each) => /^traefik\.(io|containo\.us)$/.test(groupOf(each))),
    "Traefik's own resources are copied, but have no effect without Traefik.",
    remedy,
  );
  draft.report(
    draft.source.list("HelmChartConfig.helm.cattle.io").filter((each) => nameOf(each) === "traefik"),
    "Traefik's settings, such as entry points and certificate resolvers, are not translated.",
    remedy,
  );
}

/** Trivet serves every Ingress on both ports, so clients could otherwise send passwords in clear. */
function keepHttpsOnly(draft: Draft, ingress: KubeObject): void {
  const annotations = ingress.metadata.annotations!;
  const isHttpsOnly =
    annotations[`${traefikPrefix}router.tls`] === "true" ||
    annotations[`${traefikPrefix}router.entrypoints`]?.trim() === "websecure";
  if (!isHttpsOnly) return;
  annotations[`${nginxPrefix}force-ssl-redirect`] = "true";
  draft.copyOf(ingress)!.notes.push("redirects to HTTPS, because Traefik did not serve it over HTTP");
}

/** Traefik takes the protocol from an annotation of the Service, or else from the port's number or name. */
function checkBackendProtocols(draft: Draft, ingress: KubeObject & Ingress): void {
  const { metadata, spec } = ingress;
  if (metadata.annotations?.[`${nginxPrefix}backend-protocol`]) return;
  const losesProtocol = ({ name, port: wanted = {} }: IngressServiceBackend): boolean => {
    const service = draft.source.get("Service", metadata.namespace, name) as Service | undefined;
    const port = service?.spec?.ports?.find((each) =>
      wanted.name ? each.name === wanted.name : each.port === wanted.number,
    );
    if (port === undefined || port.appProtocol !== undefined) return false;
    const scheme = service?.metadata.annotations?.[`${traefikPrefix}service.serversscheme`];
    return scheme ? scheme !== "http" : port.port === 443 || (port.name ?? "").startsWith("https");
  };
  const paths = (spec?.rules ?? []).flatMap(({ http }) => http?.paths ?? []);
  const backends = [spec?.defaultBackend, ...paths.map(({ backend }) => backend)];
  if (backends.flatMap((each) => each?.service ?? []).some(losesProtocol))
    draft.report(
      [ingress],
      "Traefik connects to a backend of these Ingresses with HTTPS or HTTP/2, but Trivet will use plain HTTP.",
      'Set appProtocol in the Service\'s port to "https" or "kubernetes.io/h2c".',
    );
}
