/**
 * After a backup is restored, sets the policy Retain on the PersistentVolumes and snapshot contents ("holders") whose
 * data controllers would otherwise delete. Writes bypass the API, because admission webhooks are not running yet.
 */
import type { Backend, KeyValue } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { readPages } from "#lib/backend/pages.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { parseObject } from "./journal/record.ts";
import { DataGraph, policyFieldOf, representsData, statefulSetType, withSpec } from "./plan/data-graph.ts";
import { guardRestore } from "./plan/data-guard.ts";
import { crdType, titleOf, typeOf } from "./plan/identity.ts";

const root = "/registry/";

/** Returns the objects that it set to Retain. It is idempotent, and must finish before the controllers start. */
export async function retainRestoredData(
  backend: Backend,
  currentPolicies: readonly string[],
): Promise<string[]> {
  const keys = new Map<KubeObject, string>();
  for await (const { key, value } of storedValues(backend)) {
    // An object that cannot be decrypted counts as deleted, so the data that depends on it is retained.
    const object = parseObject(value);
    if (object !== undefined) keys.set(stripForGraph(object), key);
  }
  const holders = guardRestore(new DataGraph([...keys.keys()]), new Set(currentPolicies)).filter((each) =>
    keys.has(each),
  );
  for (const holder of holders) await retain(backend, keys.get(holder)!);
  return holders.map(titleOf);
}

async function* storedValues(backend: Backend): AsyncIterable<KeyValue> {
  for await (const { kvs } of readPages(backend, { key: root, end: prefixEnd(root) })) yield* kvs;
}

/** Drops the fields that do not affect cascading deletion, to avoid holding the whole datastore in memory. */
function stripForGraph(object: KubeObject): KubeObject {
  if (representsData(object) || [statefulSetType, crdType].includes(typeOf(object))) return object;
  const { managedFields: _, annotations: __, ...metadata } = object.metadata;
  return { apiVersion: object.apiVersion ?? "", kind: object.kind ?? "", metadata };
}

async function retain(backend: Backend, key: string): Promise<void> {
  for (;;) {
    const [stored] = (await backend.range({ key })).kvs;
    if (stored === undefined) return;
    const holder = parseObject(stored.value);
    if (holder === undefined) throw new Error(`failed to read ${key}`, { cause: stored.failure });
    const value = Buffer.from(JSON.stringify(withSpec(holder, { [policyFieldOf(holder)]: "Retain" })));
    const { succeeded } = await backend.transact({
      compare: [{ key, operator: "=", target: "mod", number: stored.modRevision }],
      success: [{ type: "put", key, value }],
      failure: [],
    });
    if (succeeded) return;
  }
}
