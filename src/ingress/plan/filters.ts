/** Translates Gateway API route filters into the filters of the routing table, which the ingress proxy executes. */
import { isObject } from "#lib/base/json.ts";
import type { PathModifier, Reference, RouteFilter } from "./gateway-api.ts";
import type { Filter, HeaderChanges, PathChange } from "./model.ts";
import { decodePath, originsRegex, httpToken, trimTrailingSlash } from "./patterns.ts";
import type { Backend } from "./targets.ts";
import { Problem } from "./view.ts";

/** Routes must not change the framing headers, or they could smuggle requests into shared backend connections. */
const framingHeaders = ["content-length", "transfer-encoding", "connection"];

const fieldsByType = new Map<unknown, keyof RouteFilter>([
  ["RequestHeaderModifier", "requestHeaderModifier"],
  ["ResponseHeaderModifier", "responseHeaderModifier"],
  ["RequestRedirect", "requestRedirect"],
  ["URLRewrite", "urlRewrite"],
  ["RequestMirror", "requestMirror"],
  ["CORS", "cors"],
]);

/** Omits a mirror whose backend is missing. Returns a Problem for an unknown filter, which must not be skipped. */
export function translateFilter(
  filter: RouteFilter,
  resolveBackend: (reference: Reference) => Backend | undefined,
): Filter[] | Problem {
  const field = fieldsByType.get(filter.type);
  const selected: Partial<RouteFilter> = field ? { [field]: filter[field] } : {};
  const { requestHeaderModifier, responseHeaderModifier, requestRedirect, urlRewrite, requestMirror, cors } =
    selected;
  if (requestHeaderModifier) return [{ type: "requestHeaders", ...headerChanges(requestHeaderModifier) }];
  if (responseHeaderModifier) return [{ type: "responseHeaders", ...headerChanges(responseHeaderModifier) }];
  if (requestRedirect) {
    const { statusCode: status, path, ...parts } = requestRedirect;
    return [{ type: "redirect", status, ...parts, ...pathChange(path) }];
  }
  if (urlRewrite) {
    const { path, ...parts } = urlRewrite;
    return [{ type: "rewrite", ...parts, ...pathChange(path) }];
  }
  if (requestMirror) {
    const { backendRef, percent = 100, fraction = { numerator: percent, denominator: 100 } } = requestMirror;
    const backend = resolveBackend(backendRef);
    const share = fraction.numerator / fraction.denominator;
    return backend ? [{ type: "mirror", backend: backend.key, transport: backend.transport, share }] : [];
  }
  if (cors)
    return [
      {
        type: "cors",
        origins: originsRegex(cors.allowOrigins ?? []),
        methods: (cors.allowMethods ?? []).join(", "),
        headers: (cors.allowHeaders ?? []).join(", "),
        exposed: (cors.exposeHeaders ?? []).join(", "),
        credentials: cors.allowCredentials === true,
        maxAgeSeconds: cors.maxAge,
      },
    ];
  return new Problem("InvalidKind", `filters of type ${filter.type} are not implemented`);
}

/** Filters such as ExternalAuth and ExtensionRef may be access control. `rules` need not be valid. */
export function hasUnknownFilter(rules: unknown): boolean {
  const objectsIn = (value: unknown) => [value].flat().filter(isObject);
  return objectsIn(rules)
    .flatMap((rule) => [rule, ...objectsIn(rule["backendRefs"])])
    .some(({ filters }) => objectsIn(filters).some(({ type }) => !fieldsByType.has(type)));
}

export function isFramingHeader(header: string): boolean {
  return framingHeaders.includes(header.toLowerCase());
}

function headerChanges({ set = [], add = [], remove = [] }: HeaderChanges): HeaderChanges {
  return {
    set: set.filter(({ name }) => !isFramingHeader(name)),
    add: add.filter(({ name }) => !isFramingHeader(name)),
    remove: remove.filter((name) => httpToken.test(name) && !isFramingHeader(name)),
  };
}

function pathChange(path: PathModifier | undefined): { path?: PathChange } {
  if (path === undefined) return {};
  const { replaceFullPath: full, replacePrefixMatch: prefix = "" } = path;
  return {
    path: full === undefined ? { prefix: trimTrailingSlash(decodePath(prefix)) } : { full: decodePath(full) },
  };
}
