/** Finds one request for each rule of the Ingresses, HTTPRoutes and Traefik's IngressRoutes. Does no I/O. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { IngressSpec } from "#kube/kinds/types/networking-v1.d.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { typeOf } from "#ops/undo/plan/identity.ts";

export interface Route {
  host: string;
  path: string;
  /** False if the host only stands for a wildcard, or for any host. */
  isLiteral: boolean;
}

interface Rule {
  hosts?: readonly (string | undefined)[] | undefined;
  paths: readonly (string | undefined)[];
}

export function routesOf(objects: readonly KubeObject[]): Route[] {
  const routes = objects.flatMap(rulesOf).flatMap(({ hosts = [], paths }) =>
    (hosts.length > 0 ? hosts : [undefined]).flatMap((pattern = "*.invalid") => {
      const host = pattern.replace(/^\*/, "trivet-probe").toLowerCase();
      if (!/^[a-z\d][a-z\d.-]*$/.test(host) || !URL.canParse(`http://${host}`)) return [];
      return (paths.length > 0 ? paths : ["/"]).map((path) => ({
        host,
        path: literalPrefix(path),
        isLiteral: !pattern.startsWith("*"),
      }));
    }),
  );
  return [...new Map(routes.map((route) => [route.host + route.path, route])).values()];
}

function rulesOf(object: KubeObject): Rule[] {
  switch (typeOf(object)) {
    case "Ingress.networking.k8s.io": {
      const { rules = [], defaultBackend } = specOf<IngressSpec>(object);
      const own = rules.map(({ host, http }) => ({
        hosts: [host],
        paths: (http?.paths ?? []).map(({ path }) => path),
      }));
      return defaultBackend ? [...own, { paths: [] }] : own;
    }
    case "HTTPRoute.gateway.networking.k8s.io": {
      const { hostnames, rules = [] } = specOf<{
        hostnames: string[];
        rules: { matches?: { path?: { value?: string } }[] }[];
      }>(object);
      return rules.map(({ matches = [] }) => ({
        hosts: hostnames,
        paths: matches.map(({ path }) => path?.value),
      }));
    }
    case "IngressRoute.traefik.io":
    case "IngressRoute.traefik.containo.us":
      return (specOf<{ routes: { match?: string }[] }>(object).routes ?? []).map(({ match = "" }) => ({
        hosts: argumentsOf(match, /\bHost\(([^)]*)\)/g),
        paths: argumentsOf(match, /\bPath(?:Prefix|Regexp)?\(([^)]*)\)/g),
      }));
    default:
      return [];
  }
}

/** Traefik 2 allows several arguments in one matcher. */
function argumentsOf(rule: string, matcher: RegExp): string[] {
  return [...rule.matchAll(matcher)].flatMap(([, list = ""]) =>
    [...list.matchAll(/[`"]([^`",]*)/g)].flatMap(([, text = ""]) => text.trim() || []),
  );
}

/** A path can be a regular expression, so it ends before the first character that may be an operator. */
function literalPrefix(path = "/"): string {
  return /^\^?(\/(?:[\w/~@-]|\.(?![*+?]))*)/.exec(path)?.[1] ?? "/";
}
