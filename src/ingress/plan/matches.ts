/** Translates the matches of HTTPRoutes and GRPCRoutes into routing table matches. */
import type { GrpcMatch, HttpMatch, NamedMatch, RouteRule } from "./gateway-api.ts";
import type { Match, ValueMatch } from "./model.ts";
import { escapeRegex, isRegex, literalPath, anchorRegex } from "./patterns.ts";
import { Problem } from "./view.ts";

export function matchesOf({ matches = [] }: RouteRule, isGrpc: boolean): Match[] | Problem {
  const all = (matches.length > 0 ? matches : [{}]).map((each) =>
    isGrpc ? grpcMatch(each as GrpcMatch) : httpMatch(each as HttpMatch),
  );
  const invalid = all
    .flatMap(({ path, headers = [], query = [] }) => [
      { ...path, isRegex: path.type === "regex" },
      ...headers,
      ...query,
    ])
    .find((each) => each.isRegex && !isRegex(each.value));
  return invalid
    ? new Problem("UnsupportedValue", `${invalid.value} is not a valid regular expression`)
    : all;
}

function httpMatch({
  path = { type: "PathPrefix", value: "/" },
  method,
  headers,
  queryParams,
}: HttpMatch): Match {
  return {
    path:
      path.type === "RegularExpression"
        ? { type: "regex", value: anchorRegex(path.value) }
        : literalPath(path.type === "Exact" ? "exact" : "prefix", path.value),
    ...(method && { method }),
    ...headersOf(headers),
    ...(queryParams?.length ? { query: queryParams.map(valueMatch) } : {}),
  };
}

function grpcMatch({ method: methodMatch, headers }: GrpcMatch): Match {
  const { type, service, method } = methodMatch ?? {};
  const part = (text: string | undefined): string =>
    !text ? "[^/]+" : type === "Exact" ? escapeRegex(text) : `(?:${text})`;
  const path: Match["path"] =
    type === "RegularExpression" || (method && !service)
      ? { type: "regex", value: anchorRegex(`/${part(service)}/${part(method)}`) }
      : literalPath(method ? "exact" : "prefix", `/${[service, method].filter(Boolean).join("/")}`);
  return { path, ...headersOf(headers) };
}

/** If header names differ only in case, the first header is used. */
function headersOf(headers: NamedMatch[] = []): Pick<Match, "headers"> {
  const lowered = headers.map((each) => valueMatch({ ...each, name: each.name.toLowerCase() }));
  const distinct = lowered.filter((each) => lowered.find(({ name }) => name === each.name) === each);
  return distinct.length > 0 ? { headers: distinct } : {};
}

function valueMatch({ type, name, value }: NamedMatch): ValueMatch {
  return type === "RegularExpression" ? { name, value: anchorRegex(value), isRegex: true } : { name, value };
}
