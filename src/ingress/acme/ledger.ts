/**
 * Stores the state of the ACME certificate issuer (its ledger) in a ConfigMap: the quota that each namespace has used,
 * and the certificates that are failing. The leader writes it. Every control-plane node reads it for `trivet status`
 * and metrics.
 */
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import type { Schema } from "#lib/base/validate.ts";
import { equalJson } from "#lib/base/json.ts";
import { textType, rulesOfKeys } from "#kube/contracts/config-key.ts";
import type { WriteOptions } from "#kube/client/types.ts";
import type { ObjectCache } from "../control/object-cache.ts";
import { ingressMetadata } from "../names.ts";
import type { Objects } from "../plan/view.ts";
import type { Usage } from "./quota.ts";

export interface Ledger {
  usage: Usage;
  /** The last error, by the Secret's "namespace/name". */
  failures: Record<string, string>;
}

const metadata = { namespace: ingressMetadata.namespace, name: `${ingressMetadata.name}-acme` };
const field = "acme-ledger";
const anyObject = v.record(v.string(), v.unknown());
const ledgerType = textType("a JSON object", (text) => tryParseJson(anyObject, text) !== undefined);
export const ledgerRules = rulesOfKeys([field], ledgerType);

export function readLedger(cache: ObjectCache): Ledger {
  const stored = cache.informerOf("ConfigMap")?.get(`${metadata.namespace}/${metadata.name}`);
  const text = (stored as Objects["ConfigMap"] | undefined)?.data?.[field] ?? "{}";
  // Only a manual edit can corrupt the ledger. Like a deletion, that resets the quotas and must not stop renewals.
  const parsed = tryParseJson(anyObject, text);
  const validEntries = <T>(name: keyof Ledger, schema: Schema<T>) =>
    Object.fromEntries(
      Object.entries(parsed?.[name] ?? {}).filter((entry): entry is [string, T] => v.is(schema, entry[1])),
    );
  return { usage: validEntries("usage", v.number()), failures: validEntries("failures", v.string()) };
}

/** Writes nothing if the ledger is unchanged. */
export async function writeLedger(
  cache: ObjectCache,
  change: Partial<Ledger>,
  options: WriteOptions,
): Promise<void> {
  const old = readLedger(cache);
  const ledger = { ...old, ...change };
  if (equalJson(ledger, old)) return;
  const object = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { [field]: JSON.stringify(ledger) } };
  await cache.apply("ConfigMap", object, options);
}
