/**
 * Pauses the backup policy of a restored cluster, which may be a rehearsal. Its backups would become the latest ones at
 * the original's destination, and a real restore would then select them. They stay on the nodes, as during a hold.
 */
import * as v from "valibot";
import type { Backend } from "#lib/backend/backend.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { stateSecret } from "./addresses.ts";
import { readDestinationCache } from "./destination-cache.ts";
import { accessTo } from "./hold.ts";
import { isSamePlace } from "./policy.ts";
import { seal } from "./seal.ts";
import { policyEntry, unsealEntry } from "./shared-state.ts";
import { activePolicySchema } from "./state.ts";

const key = `/registry/secrets/${stateSecret.namespace}/${stateSecret.name}`;
const secretSchema = v.looseObject({ data: v.record(v.string(), v.string()) });

/**
 * Must finish before the backups start, and is idempotent. A machine that was already writing to the destination
 * continues. The write bypasses the API, because admission must not keep the node from starting.
 */
export async function pauseRestoredPolicy(dataDir: string, backend: Backend, trust: Trust): Promise<void> {
  const [stored] = (await backend.range({ key })).kvs;
  const secret = stored && tryParseJson(secretSchema, stored.value);
  const found = unsealEntry(activePolicySchema, secret, policyEntry, trust);
  if (secret === undefined || found === undefined || accessTo(found.value.destination) === undefined) return;
  const previous = readDestinationCache(dataDir);
  if (previous && !previous.isPaused && isSamePlace(previous.destination, found.value.destination)) return;
  // A newer key would end a hold.
  const data = {
    ...secret.data,
    [policyEntry]: seal(found.key, policyEntry, { ...found.value, isPaused: true }),
  };
  const value = Buffer.from(JSON.stringify({ ...secret, data }));
  await backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
}
