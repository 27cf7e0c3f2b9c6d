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
import type { Client, WriteOptions } from "#kube/client/types.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import type { ObjectCache } from "../control/object-cache.ts";
import { ingressMetadata } from "../names.ts";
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
  const text = cache.get("ConfigMap", `${metadata.namespace}/${metadata.name}`)?.data?.[field] ?? "{}";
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
  client: Client,
  cache: ObjectCache,
  change: Partial<Ledger>,
  options: WriteOptions,
): Promise<void> {
  const old = readLedger(cache);
  const ledger = { ...old, ...change };
  if (equalJson(ledger, old)) return;
  const object = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { [field]: JSON.stringify(ledger) } };
  const forced = { ...options, force: true };
  const stored = await client.patch(configMaps, metadata.namespace, metadata.name, "apply", object, forced);
  cache.view.apply(configMaps, stored);
}
