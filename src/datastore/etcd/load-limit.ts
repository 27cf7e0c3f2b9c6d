/**
 * Refuses the requests of the etcd API that would load too many values at once. Every member applies a transaction as a
 * whole, and again after a restart, so one that does not fit in memory would stop the cluster for good.
 */
import type { Backend, Operation, RangeRequest, Transaction } from "#lib/backend/backend.ts";
import { readPages, sizeOfRange } from "#lib/backend/pages.ts";
import { StatusError } from "#lib/base/errors.ts";

const maxLoadedBytes = 32 << 20;
/** This many of the largest values fit in the limit, so ordinary requests need no check. */
const maxUncheckedKeys = 20;

export async function checkTransactionLoad(backend: Backend, transaction: Transaction): Promise<void> {
  for (const branch of [transaction.success, transaction.failure])
    await checkLoad(backend, [...comparedValues(transaction), ...branch.flatMap(readsOf)]);
}

/** Throws RequestEntityTooLarge if the current values of the ranges exceed the limit. */
export async function checkLoad(backend: Backend, reads: readonly RangeRequest[]): Promise<void> {
  const loads = reads.filter(({ keysOnly, countOnly }) => keysOnly !== true && countOnly !== true);
  if (loads.length <= maxUncheckedKeys && loads.every(({ end }) => end === undefined)) return;
  let bytes = 0;
  for (const { key, end = `${key}\0`, limit = Infinity } of loads) {
    let remaining = limit;
    for await (const { kvs } of readPages(backend, { key, end, serializable: true })) {
      bytes += sizeOfRange({ kvs: kvs.slice(0, remaining) });
      if (bytes > maxLoadedBytes)
        throw new StatusError(
          "RequestEntityTooLarge",
          `trivet: the request would load more than ${maxLoadedBytes >> 20} MiB at once; use smaller key ranges`,
        );
      remaining -= kvs.length;
      if (remaining <= 0) break;
    }
  }
}

/** A put and a deletion load the previous values for their events. */
function readsOf(operation: Operation): RangeRequest[] {
  if (operation.type === "range") return [operation.request];
  if (operation.type !== "txn") return [operation];
  const { txn } = operation;
  return [...comparedValues(txn), ...txn.success.flatMap(readsOf), ...txn.failure.flatMap(readsOf)];
}

function comparedValues({ compare }: Transaction): RangeRequest[] {
  return compare.filter(({ target }) => target === "value");
}
