/** Implements etcd's KV service on a `Backend` (Trivet's key-value storage interface). */
import type { Backend, Operation, OperationResult } from "#lib/backend/backend.ts";
import { validateTransaction } from "#lib/backend/transaction.ts";
import { StatusError } from "#lib/base/errors.ts";
import { WireReader } from "#lib/protobuf/reader.ts";
import { checkLoad, checkTransactionLoad } from "./load-limit.ts";
import { respondToRange } from "./range-response.ts";
import type { ResponseHeader } from "./responses.ts";
import { writeDelete, writeHeader, writePut, writeTransaction } from "./responses.ts";
import { putBytesOf, readDelete, readPut, readRange, readTransaction } from "./requests.ts";
import type { Service } from "./rpc.ts";
import { readIntegers, unary } from "./rpc.ts";
import type { StatusCache } from "./status-cache.ts";

/** The default of etcd's --max-request-bytes. */
const maxRequestBytes = 1.5 * 1024 * 1024;

export function kvService(backend: Backend, status: StatusCache): Service {
  const runOperation = async (operation: Operation): Promise<[ResponseHeader, OperationResult]> => {
    const { revision, results } = await backend.transact({
      compare: [],
      success: [operation],
      failure: [],
      obeysQuota: true,
    });
    return [await status.header(revision), results[0] as OperationResult];
  };
  return {
    Range: { unary: async (request) => respondToRange(backend, status, readRange(new WireReader(request))) },
    Put: unary(async (reader) => {
      const put = readPut(reader);
      checkSize(putBytesOf(put));
      const [header, result] = await runOperation(put);
      return (out) => writePut(out, header, result);
    }),
    DeleteRange: unary(async (reader) => {
      const deletion = readDelete(reader);
      await checkLoad(backend, [deletion]);
      const [header, result] = await runOperation(deletion);
      return (out) => writeDelete(out, header, result);
    }),
    Txn: unary(async (reader) => {
      const parsed = readTransaction(reader);
      checkSize(parsed.putBytes);
      validateTransaction(parsed.transaction);
      await checkTransactionLoad(backend, parsed.transaction);
      const result = await backend.transact({ ...parsed.transaction, obeysQuota: true });
      const header = await status.header(result.revision);
      return (out) => writeTransaction(out, header, parsed, result);
    }),
    Compact: unary(async (reader) => {
      const [revision] = readIntegers(reader, 1);
      await backend.compact(Number(revision));
      const header = await status.header(await backend.readRevision());
      return (out) => writeHeader(out, header);
    }),
  };
}

function checkSize(sizeBytes: number): void {
  if (sizeBytes > maxRequestBytes)
    throw new StatusError("RequestEntityTooLarge", "etcdserver: request is too large");
}
