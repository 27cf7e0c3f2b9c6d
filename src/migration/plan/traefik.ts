/**
 * Decides whether the Traefik that the distribution bundles moves like any other workload. Trivet's ingress replaces it
 * only where it would route every request in the same way.
 */
import { nginxPrefix } from "#ingress/plan/annotation-names.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { Ingress } from "#kube/kinds/types/networking-v1.d.ts";
import { typeOf } from "#ops/undo/plan/identity.ts";
import { containersOf, groupOf, nameOf, templateOf } from "./inventory.ts";
import type { Inventory } from "./inventory.ts";

const traefikPrefix = "traefik.ingress.kubernetes.io/";
/** The flags that change how all routes are served. The charts' defaults have none of them. */
const routingFlag =
  /^--(entrypoints\.[^.]+\.(http\.(middlewares|redirections|tls\.(options|certresolver))|forwardedheaders|proxyprotocol)|certificatesresolvers|serverstransport|providers\.file|experimental\.plugins)\b/i;

/** `own` has the objects that the distribution installed with Traefik. */
export function isTraefikNeeded(source: Inventory, own: ReadonlySet<KubeObject>): boolean {
  return source.objects.some((object) => {
    if (own.has(object))
      return containersOf(templateOf(object)?.spec).some(({ args = [] }) =>
        args.some((arg) => routingFlag.test(arg)),
      );
    switch (typeOf(object)) {
      case "HelmChartConfig.helm.cattle.io":
        return nameOf(object) === "traefik";
      case "Service":
        return hasAnnotation(object, traefikPrefix);
      case "Ingress.networking.k8s.io":
        // Traefik ignores ingress-nginx's annotations, or has its own reading of them.
        return (
          hasAnnotation(object, traefikPrefix) ||
          hasAnnotation(object, nginxPrefix) ||
          hasTlsBackend(object, source)
        );
      default:
        return /^traefik\.(io|containo\.us)$/.test(groupOf(object));
    }
  });
}

export function runsTraefik(object: KubeObject): boolean {
  return containersOf(templateOf(object)?.spec).some(({ image = "" }) =>
    /(^|[/-])traefik($|[:@])/.test(image),
  );
}

function hasAnnotation({ metadata }: KubeObject, prefix: string): boolean {
  return Object.keys(metadata.annotations ?? {}).some((key) => key.startsWith(prefix));
}

/** Traefik takes the protocol from the number or name of a Service's port. */
function hasTlsBackend({ metadata, spec }: Ingress, source: Inventory): boolean {
  const paths = (spec?.rules ?? []).flatMap(({ http }) => http?.paths ?? []);
  return [spec?.defaultBackend, ...paths.map(({ backend }) => backend)]
    .flatMap((backend) => backend?.service ?? [])
    .some(({ name, port: wanted = {} }) => {
      const service = source.get("Service", metadata.namespace, name) as Service | undefined;
      const port = service?.spec?.ports?.find((each) =>
        wanted.name ? each.name === wanted.name : each.port === wanted.number,
      );
      return port?.port === 443 || port?.name?.startsWith("https");
    });
}
