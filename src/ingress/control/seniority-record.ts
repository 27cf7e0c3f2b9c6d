/**
 * Stores seniority, the order in which namespaces claimed each hostname, which decides conflicts between their
 * Ingresses and routes. The leader writes it to a ConfigMap in `kube-system`, which tenants cannot write. The other
 * control-plane nodes and the next leader read it. Each line is a subject (usually a hostname), followed by the
 * namespaces that claim it.
 */
import { on, patch } from "#control-plane/controllers/controller.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import { rulesOfKeys } from "#kube/contracts/config-key.ts";
import { parseSeniority, seniorityRecord } from "#kube/contracts/host-claims.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { ingressMetadata } from "../names.ts";
import { fairShare } from "../plan/budgets.ts";
import type { Seniority } from "../plan/owners.ts";
import { keyOf } from "../plan/view.ts";
import type { View } from "../plan/view.ts";
import { planKey, triggeredByPlans } from "./plan-source.ts";
import type { PlanSource } from "./plan-source.ts";

const metadata = { namespace: ingressMetadata.namespace, name: seniorityRecord.name };
export const seniorityRecordKey = keyOf({ metadata });
const field = seniorityRecord.key;
export const rules = rulesOfKeys([field]);
/** A ConfigMap is limited to 1 MiB. */
const recordBytesMax = 900_000;
const delayMs = 250;

/** Formatting and parsing are cached, because most routing changes affect no claim. */
const formatCache = new WeakMap<Seniority, string>();
const parseCache = new WeakMap<object, Seniority>();

export function seniorityController(plans: PlanSource): Controller {
  return {
    ...triggeredByPlans(plans, delayMs),
    name: "ingress-seniority",
    triggers: [
      { ...on(configMaps, (each) => (keyOf(each) === seniorityRecordKey ? [planKey] : [])), delayMs },
    ],
    writes: [configMaps],
    *plan(view) {
      if (plans.latest === undefined) return;
      const text = formatCache.getOrInsertComputed(plans.latest.seniority, formatSeniority);
      if (text === (view.get(configMaps, metadata.namespace, metadata.name)?.data?.[field] ?? "")) return;
      const object = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { [field]: text } };
      yield* patch(configMaps, object, "apply", object);
    },
  };
}

export function storedSeniority(view: Pick<View, "get">): Seniority {
  const data = view.get("ConfigMap", seniorityRecordKey)?.data ?? {};
  return parseCache.getOrInsertComputed(data, () => parseSeniority(data[field] ?? ""));
}

/** If the record is full, the namespaces with the most claims lose entries. */
export function formatSeniority(seniority: Seniority): string {
  const demands = [...seniority].map(([subject, holders]) => {
    const key = `${subject} ${holders.join(" ")}\n`;
    return { key, namespace: holders[0]!, cost: key.length };
  });
  return [...fairShare(demands, recordBytesMax)].sort().join("");
}
