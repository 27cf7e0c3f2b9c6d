/**
 * Repeats a read that has met corruption on another member, at the same revision. The result is what an intact copy would
 * have returned, so the node starts and serves while it waits for permission to replace its copy.
 */

import type { RangeRequest, RangeResult } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import {
  readRangeRequest,
  readRangeResult,
  writeRangeRequest,
  writeRangeResult,
} from "#datastore/store/backend-records.ts";
import { ByteReader, ByteWriter } from "#datastore/store/bytes.ts";
import { asCorruption } from "#datastore/store/corruption.ts";
import type { Replica } from "../replica.ts";
import type { ClusterView } from "../roles/cluster-view.ts";

const timeoutMs = 3000;
/** A frame of twice this size would close the connection. */
const maxResponseBytes = 16 << 20;

/** Rethrows `error` unless it is corruption and there are other members. Throws ServiceUnavailable if they all fail. */
export async function readFromPeers(
  replica: Replica,
  view: ClusterView,
  request: RangeRequest,
  error: unknown,
): Promise<RangeResult> {
  const corruption = asCorruption(error);
  if (corruption === undefined || view.proxyTargets().length === 0) throw error;
  const { revision } = replica.store;
  const body = new ByteWriter();
  writeRangeRequest(body, { ...request, revision: request.revision || revision });
  let failure: unknown;
  for (const peer of view.proxyTargets()) {
    try {
      const response = await replica.rpc.call(peer, "read", body.view(), timeoutMs);
      return { ...readRangeResult(new ByteReader(response)), revision };
    } catch (cause) {
      failure = cause;
    }
  }
  throw new StatusError("ServiceUnavailable", `${corruption.message}; no other member has served the read`, {
    cause: failure,
  });
}

/** Reads only the local copy, because the other members may have the same row corrupt. */
export async function servePeerRead(
  replica: Replica,
  view: ClusterView,
  body: Uint8Array,
): Promise<Uint8Array> {
  const request = readRangeRequest(new ByteReader(body));
  if (!view.replicates)
    throw new StatusError("ServiceUnavailable", "the member has no copy of the datastore");
  const serializable = (request.revision ?? Infinity) <= replica.store.revision;
  const response = new ByteWriter();
  writeRangeResult(response, await replica.range({ ...request, serializable }));
  if (response.length > maxResponseBytes)
    throw new StatusError("RequestEntityTooLarge", "the range is too large");
  return response.finish();
}
