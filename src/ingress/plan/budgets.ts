/**
 * Limits how much one object or namespace may add to the ingress routing table, which every node loads, and divides
 * cluster-wide limits fairly.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { namespaceOf, Problem } from "./view.ts";
import type { Route } from "./gateway-api.ts";

const objectBytesMax = 4 << 20;
const namespaceBytesMax = 16 << 20;

/** The estimated size of one path on one hostname and port, without its settings. */
export const entryBytes = 500;

/** Callers estimate the size of a cross product, such as hosts times paths, and charge for it before building it. */
export class Budgets {
  readonly #byObject = new Map<KubeObject, number>();
  readonly #byNamespace = new Map<string, number>();

  /** Returns a Problem, and charges nothing, if the bytes would exceed a budget. */
  charge(object: KubeObject, bytes: number): Problem | undefined {
    const namespace = namespaceOf(object);
    const own = (this.#byObject.get(object) ?? 0) + bytes;
    const total = (this.#byNamespace.get(namespace) ?? 0) + bytes;
    if (own > objectBytesMax) return tooLarge("one object", objectBytesMax);
    if (total > namespaceBytesMax) return tooLarge(`namespace ${namespace}`, namespaceBytesMax);
    this.#byObject.set(object, own);
    this.#byNamespace.set(namespace, total);
    return undefined;
  }
}

export function sizeOf(value: unknown): number {
  return JSON.stringify(value)?.length ?? 0;
}

export function sumOf<T>(items: Iterable<T>, amountOf: (item: T) => number): number {
  let sum = 0;
  for (const item of items) sum += amountOf(item);
  return sum;
}

export interface Demand<Key> {
  /** A key that several namespaces request counts once against the limit. */
  key: Key;
  namespace: string;
  cost: number;
}

/**
 * Returns the keys that fit into `limit`. Namespaces take turns, so the namespace with the highest demand is cut first
 * (max-min fairness). Within a namespace, earlier demands win.
 */
export function fairShare<Key>(demands: readonly Demand<Key>[], limit: number): Set<Key> {
  const turns = [...Map.groupBy(demands, ({ namespace }) => namespace).values()].flatMap((own) => {
    let total = 0;
    const distinct = new Map(own.map(({ key, cost }) => [key, cost]));
    return [...distinct].map(([key, cost]) => ({ key, cost, turn: (total += cost) }));
  });
  const granted = new Set<Key>();
  let remaining = limit;
  for (const { key, cost } of turns.sort((a, b) => a.turn - b.turn)) {
    if (cost > remaining || granted.has(key)) continue;
    granted.add(key);
    remaining -= cost;
  }
  return granted;
}

function tooLarge(scope: string, bytes: number): Problem {
  const budget = `the routing table's budget of ${bytes >> 20} MiB for ${scope}`;
  return new Problem("BudgetExceeded", `the combinations of hostnames, paths and settings exceed ${budget}`);
}

/** Estimates a route's size per hostname and listener. Each match repeats its rule, and each backend the rule's filters. */
export function routeSizeOf({ spec: { rules = [] } }: Route): { entries: number; bytes: number } {
  return {
    entries: sumOf(rules, ({ matches }) => matches?.length || 1),
    bytes:
      sumOf(rules, ({ matches, filters, ...rest }) => {
        const rule = entryBytes + sizeOf(rest) + (rest.backendRefs?.length || 1) * sizeOf(filters);
        return sizeOf(matches) + (matches?.length || 1) * rule;
      }) || entryBytes,
  };
}
