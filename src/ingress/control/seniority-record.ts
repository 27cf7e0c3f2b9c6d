/**
 * Stores seniority, the order in which namespaces claimed each hostname, which decides conflicts between their
 * Ingresses and routes. The leader writes it to a ConfigMap in `kube-system`, which tenants cannot write. The other
 * control-plane nodes and the next leader read it. Each line is a subject (usually a hostname), followed by the
 * namespaces that claim it.
 */
import { rulesOfKeys } from "#kube/contracts/config-key.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { ingressMetadata } from "../names.ts";
import { fairShare } from "../plan/budgets.ts";
import type { Seniority } from "../plan/owners.ts";
import { keyOf } from "../plan/view.ts";
import type { Objects, View } from "../plan/view.ts";
import { fieldManager } from "./resources.ts";
import type { IngressDeps, ObjectCache } from "./object-cache.ts";

const metadata = { namespace: ingressMetadata.namespace, name: `${ingressMetadata.name}-hostnames` };
export const seniorityRecordKey = keyOf({ metadata });
const field = "hostname-claims";
export const rules = rulesOfKeys([field]);
/** A ConfigMap is limited to 1 MiB. */
const recordBytesMax = 900_000;

/** Formatting and parsing are cached, because most routing changes affect no claim. */
const formatCache = new WeakMap<Seniority, string>();
const parseCache = new WeakMap<object, Seniority>();

export function storedSeniority(view: Pick<View, "get">): Seniority {
  const data = view.get("ConfigMap", seniorityRecordKey)?.data ?? {};
  return parseCache.getOrInsertComputed(data, () => parseSeniority(data[field] ?? ""));
}

export function parseSeniority(text: string): Seniority {
  const lines = text.split("\n").map((line) => line.match(/\S+/g) ?? []);
  return new Map(
    lines
      .filter(({ length }) => length > 1)
      .map(([subject = "", ...holders]) => [subject, [...new Set(holders)]]),
  );
}

/** If the record is full, the namespaces with the most claims lose entries. */
export function formatSeniority(seniority: Seniority): string {
  const demands = [...seniority].map(([subject, holders]) => {
    const key = `${subject} ${holders.join(" ")}\n`;
    return { key, namespace: holders[0]!, cost: key.length };
  });
  return [...fairShare(demands, recordBytesMax)].sort().join("");
}

export class SeniorityRecorder {
  readonly #reconciler: Reconciler;
  #seniority: Seniority = new Map();

  constructor(deps: IngressDeps, cache: ObjectCache, fenceTerm: number) {
    const timing = { name: "recording the owners of hostnames", coalesceMs: 250, resyncMs: 1_800_000 };
    this.#reconciler = new Reconciler({ ...deps, ...timing }, async () => {
      const stored: Objects["ConfigMap"] | undefined = cache.informerOf("ConfigMap")?.get(seniorityRecordKey);
      const text = formatCache.getOrInsertComputed(this.#seniority, formatSeniority);
      if (text === (stored?.data?.[field] ?? "")) return;
      const object = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { [field]: text } };
      await cache.apply("ConfigMap", object, { fieldManager, fenceTerm });
    });
  }

  update(seniority: Seniority): void {
    this.#seniority = seniority;
    this.#reconciler.trigger();
  }

  close(): Promise<void> {
    return this.#reconciler.close();
  }
}
