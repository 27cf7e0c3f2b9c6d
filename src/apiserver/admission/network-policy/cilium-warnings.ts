/** Finds the rules of Cilium's policy kinds that select kube-dns pods, as most policies with `toFQDNs` do. */
import * as v from "valibot";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { Labels } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { clusterView } from "./cluster-view.ts";
import type { ClusterNetwork } from "./cluster-view.ts";

const ruleSchema = v.object({
  toEndpoints: v.optional(
    v.array(v.object({ matchLabels: v.optional(v.record(v.string(), v.string()), {}) })),
    [],
  ),
  toEntities: v.optional(v.array(v.string()), []),
  toPorts: v.optional(
    v.array(v.object({ ports: v.optional(v.array(v.object({ port: v.optional(v.string()) })), []) })),
    [],
  ),
});
const specSchema = v.object({ egress: v.optional(v.array(ruleSchema), []) });
const policySchema = v.object({
  spec: v.optional(specSchema, {}),
  specs: v.optional(v.array(specSchema), []),
});

type Rule = v.InferOutput<typeof ruleSchema>;

const entitiesWithHost = new Set(["host", "cluster", "all"]);

export function ciliumWarnings(
  policy: KubeObject,
  registry: ResourceRegistry,
  network: ClusterNetwork,
): string[] {
  const parsed = v.safeParse(policySchema, policy);
  // Rejecting a malformed policy is up to Cilium's CRD.
  if (!parsed.success) return [];
  const { spec, specs } = parsed.output;
  const [path] = [
    ...blockedDnsRules(spec.egress, "spec"),
    ...specs.flatMap(({ egress }, at) => blockedDnsRules(egress, `specs[${at}]`)),
  ];
  if (path === undefined || clusterView(registry, network).podLabels("kube-system").some(hasDnsLabel))
    return [];
  return [
    `${path}: does not allow cluster DNS, which runs on the nodes; replace toEndpoints with toEntities: [host], as in "Allow DNS in policies" in the manual`,
  ];
}

function blockedDnsRules(rules: Rule[], path: string): string[] {
  if (rules.some(allowsHostDns)) return [];
  return rules.flatMap(({ toEndpoints }, at) =>
    toEndpoints.some(({ matchLabels }) => hasDnsLabel(matchLabels)) ? [`${path}.egress[${at}]`] : [],
  );
}

function allowsHostDns({ toEntities, toPorts }: Rule): boolean {
  const ports = toPorts.flatMap((each) => each.ports);
  return (
    toEntities.some((entity) => entitiesWithHost.has(entity)) &&
    (ports.length === 0 || ports.some(({ port }) => port === "53"))
  );
}

/** In Cilium's selectors, a key may start with the label's source. */
function hasDnsLabel(labels: Labels): boolean {
  return ["", "k8s:", "any:"].some((source) => labels?.[`${source}k8s-app`] === "kube-dns");
}
