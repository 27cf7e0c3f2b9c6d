/**
 * Defines the scenario type of `../ingress.test.ts`, and builders and assertions for Gateway API objects. A scenario is
 * a test case that receives the shared fixture (`Stage`) and three echo servers that act as pods.
 */
import type { Condition } from "#kube/kinds/conditions.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { gatewayGroup } from "#ingress/plan/gateway-api.ts";
import type { Status } from "#ingress/plan/status.ts";
import type { Kind } from "#ingress/plan/view.ts";
import { eventually } from "./clients.ts";
import type { Pod } from "./clients.ts";
import { named } from "./stage.ts";
import type { Stage } from "./stage.ts";

/** Each pod has a Service of the same name. Objects that a scenario applies are deleted afterwards. */
export type Pods = Record<"v1" | "v2" | "v3", Pod>;
export type Scenarios = Record<string, (stage: Stage, pods: Pods) => Promise<void>>;

/** Builds a Gateway. Listeners are keyed by name and default to HTTP on port 80. */
export function gateway(
  key: string,
  listeners: Record<string, object> = { http: {} },
  spec: object = {},
): KubeObject {
  const all = Object.entries(listeners).map(([name, each]) => ({
    name,
    port: 80,
    protocol: "HTTP",
    ...each,
  }));
  return named("Gateway", key, { spec: { gatewayClassName: "trivet", listeners: all, ...spec } });
}

export function https(hostname: string | undefined, ...secrets: (string | object)[]): object {
  const certificateRefs = secrets.map((each) => (typeof each === "string" ? { name: each } : each));
  return { port: 443, protocol: "HTTPS", hostname, tls: { certificateRefs } };
}

export function tlsPassthrough(hostname?: string): object {
  return { port: 443, protocol: "TLS", hostname, tls: { mode: "Passthrough" } };
}

/** Builds a route. `parents` lists Gateway names, and `parent` has extra fields for each parentRef. */
export function route(
  key: string,
  rules: object[],
  { kind = "HTTPRoute" as Kind, hostnames = [] as string[], parent = {}, parents = ["gw"] } = {},
): KubeObject {
  return named(kind, key, {
    spec: {
      parentRefs: parents.map((name) => ({ name, namespace: "default", ...parent })),
      hostnames,
      rules,
    },
  });
}

/** `to` is a Service's name, or a whole reference. */
export function tlsRoute(key: string, hostname: string, to: string | object, more: object = {}): KubeObject {
  const backendRefs = [typeof to === "string" ? backend(to) : to];
  return route(key, [{ backendRefs }], { kind: "TLSRoute", hostnames: [hostname], ...more });
}

export function grant(from: string, to: object): KubeObject {
  const spec = {
    from: [{ group: gatewayGroup, kind: from, namespace: "default" }],
    to: [{ group: "", ...to }],
  };
  return named("ReferenceGrant", "other/grant", { spec });
}

export function policy(
  name: string,
  target: string,
  hostname: string,
  authority: string,
  kind = "ConfigMap",
): KubeObject {
  const spec = {
    targetRefs: [{ group: "", kind: "Service", name: target }],
    validation: { hostname, caCertificateRefs: [{ group: "", kind, name: authority }] },
  };
  return named("BackendTLSPolicy", name, { spec });
}

export function backend(name: string, more: object = {}): object {
  return { name, port: 80, ...more };
}

export function rule(prefix: string, to: string | undefined, more: object = {}): object {
  return { matches: [{ path: { value: prefix } }], ...(to && { backendRefs: [backend(to)] }), ...more };
}

export function filter(type: string, value: object): object {
  return { type, [type.replace(/^(URL|CORS|.)/, (start) => start.toLowerCase())]: value };
}

/**
 * Waits until the object has all these conditions for its current generation. The format is "Type=Status/Reason",
 * prefixed with the listener's name and a space for listener conditions.
 */
export function expectConditions(
  stage: Stage,
  kind: Kind,
  key: string,
  ...expected: string[]
): Promise<void> {
  return eventually(expected, async () => {
    const { metadata, status = {} } = await stage.get<KubeObject & { status?: Status }>(kind, key);
    const format = (conditions: Condition[] = [], prefix = ""): string[] =>
      conditions
        .filter(({ observedGeneration }) => observedGeneration === metadata.generation)
        .map((each) => `${prefix}${each.type}=${each.status}/${each.reason}`);
    const all = [
      ...[status, ...(status.parents ?? []), ...(status.ancestors ?? [])].flatMap((each) =>
        format(each.conditions),
      ),
      ...(status.listeners ?? []).flatMap((each) => [
        ...format(each.conditions, `${each.name} `),
        `${each.name} routes=${each.attachedRoutes}`,
        `${each.name} kinds=${each.supportedKinds.map((one) => one.kind).join()}`,
      ]),
    ];
    return expected.every((each) => all.includes(each)) ? expected : all;
  });
}
