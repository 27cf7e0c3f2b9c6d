/** Lists the node names whose certificates are all revoked. */
import * as v from "valibot";
import { credentialPrefix, epochOf, isRemoval } from "#datastore/replica/peers/revocations.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { parseJson } from "#lib/base/validate.ts";

export async function listRemovedNodes(
  backend: Pick<Backend, "range">,
): Promise<{ name: string; removedMs: number }[]> {
  const { kvs } = await backend.range({ key: credentialPrefix, end: prefixEnd(credentialPrefix) });
  return kvs.flatMap(({ key, value }) => {
    const record = parseJson(v.unknown(), value, key);
    return isRemoval(record) ? { name: key.slice(credentialPrefix.length), removedMs: epochOf(record) } : [];
  });
}
