/** Builds Ingresses from a short notation, and simulates how the proxy handles requests with a plan's routing table. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { nginxPrefix } from "./annotation-names.ts";
import type { Candidate, Filter, Target } from "./model.ts";
import { coveringHostnames } from "./patterns.ts";
import type { Plan } from "./plan.ts";

/** An Ingress and its Service, both named by `key`. Rules are "host/path"; a final "=" makes the path exact. */
export function app(
  key: string,
  rules: string[],
  annotations: Record<string, string> = {},
  extraSpec: object = {},
): KubeObject[] {
  const [namespace = "", name = ""] = key.split("/");
  const backend = { service: { name, port: { number: 80 } } };
  const spec = {
    ingressClassName: "c",
    rules: rules.map((rule) => {
      const [, host, path, exact] = /^([^/]*)(.*?)(=?)$/.exec(rule)!;
      const pathType = exact ? "Exact" : "ImplementationSpecific";
      return { ...(host && { host }), http: { paths: [{ path, pathType, backend }] } };
    }),
    ...extraSpec,
  };
  const prefixed = Object.entries(annotations).map(([each, value]) => [
    each.includes("/") ? each : nginxPrefix + each,
    value,
  ]);
  return [
    { kind: "Ingress", metadata: { namespace, name, annotations: Object.fromEntries(prefixed) }, spec },
    {
      kind: "Service",
      metadata: { namespace, name },
      spec: { clusterIP: "10.96.0.9", ports: [{ port: 80 }] },
    },
  ];
}

export const readySlice = {
  kind: "EndpointSlice",
  metadata: {},
  addressType: "IPv4",
  ports: [{ port: 8080 }],
  endpoints: [{ addresses: ["10.42.0.5"], targetRef: { kind: "Pod", name: "pod" } }],
};

/**
 * Simulates a GET without credentials from 192.0.2.1. Returns a status code, the key of the Service that receives the
 * request, or "auth SERVICE URI" for external authentication. Among weighted targets it picks the last, the canary.
 */
export function outcomeOf({ table }: Plan, url: string, port = 80): string {
  const [, host = "", path = ""] = /^([^/]*)(.*)$/.exec(url)!;
  const candidate = coveringHostnames(host)
    .flatMap((name, labels) => {
      const candidates = JSON.parse(table.get(`site ${port} ${name}`) ?? "[]") as Candidate[];
      return candidates.filter(({ isOneLabel, headers }) => !headers && (!isOneLabel || labels === 1));
    })
    .find(({ path: { type, value } }) =>
      type === "regex"
        ? matches(value, path)
        : path === value || (type === "prefix" && path.startsWith(`${value}/`)),
    );
  const target = candidate?.rule.targets.at(-1);
  return target ? (runFilters(target.filters ?? [], path) ?? serviceOf(target)) : "404";
}

function runFilters(filters: Filter[], path: string): string | undefined {
  const client = "c0000201";
  for (const filter of filters) {
    if (filter.type === "answer" || filter.type === "redirect") return String(filter.status);
    if (filter.type === "acmeChallenge") return "200";
    if (filter.type === "basicAuth") return "401";
    if (filter.type === "externalAuth") return `auth ${serviceOf(filter)} ${filter.uri}`;
    if (filter.type === "sources") {
      const isListed = filter.ranges.some(
        ([first, last]) => first.length === 8 && first <= client && client <= last,
      );
      if (isListed !== filter.admits) return "403";
    }
    if (filter.type !== "when") continue;
    const value = { uri: path, request_uri: path, request_method: "GET" }[filter.variable] ?? "";
    const outcome = matches(filter.regex, value) !== filter.isNegated && runFilters(filter.filters, path);
    if (outcome) return outcome;
  }
  return undefined;
}

function matches(source: string, text: string): boolean {
  return RegExp(source.replace("(?i)", ""), source.startsWith("(?i)") ? "siy" : "sy").test(text);
}

function serviceOf({ backend = "" }: Pick<Target, "backend">): string {
  return backend.replace(/^backend |:80$/g, "");
}
