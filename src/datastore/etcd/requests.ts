/**
 * Decodes the protobuf requests of etcd's KV service into requests for `Backend` (Trivet's key-value storage
 * interface). Field numbers follow `rpc.proto`, and the "etcdserver:" error messages match etcd's.
 */
import type { Compare, Operation, RangeRequest, Transaction } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { WireReader } from "#lib/protobuf/reader.ts";
import { ProtobufError } from "#lib/protobuf/reader.ts";
import type { SortAndFilter } from "./range-sorting.ts";
import { planSortAndFilter, sortOrders, sortTargets } from "./range-sorting.ts";

/** A range request, and how to process its result before sending it. */
export interface ParsedRange {
  request: RangeRequest;
  sortAndFilter: SortAndFilter | undefined;
  keysOnly: boolean;
}

/**
 * A transaction, and the context needed to encode the result of each operation. Only ranges and nested transactions
 * have such context.
 */
export interface ParsedTransaction {
  transaction: Transaction;
  success: (ParsedRange | ParsedTransaction | undefined)[];
  failure: (ParsedRange | ParsedTransaction | undefined)[];
  /** The total size of the keys and values in all puts. */
  putBytes: number;
}

type Put = Operation & { type: "put" };
interface ParsedOperation {
  operation: Operation;
  parsed?: ParsedRange | ParsedTransaction;
  putBytes: number;
}

const maxDepth = 100;
const empty = Buffer.alloc(0);

export function readRange(reader: WireReader): ParsedRange {
  let key = "";
  let end = "";
  let limit = 0;
  let revision = 0;
  let order = 0;
  let target = 0;
  const options = { serializable: false, keysOnly: false, countOnly: false };
  const bounds = { minMod: 0, maxMod: 0, minCreate: 0, maxCreate: 0 };
  while (reader.next()) {
    if (reader.field === 1) key = reader.key();
    else if (reader.field === 2) end = reader.key();
    else if (reader.field === 3) limit = reader.number();
    else if (reader.field === 4) revision = reader.number();
    else if (reader.field === 5) order = reader.number();
    else if (reader.field === 6) target = reader.number();
    else if (reader.field === 7) options.serializable = reader.flag();
    else if (reader.field === 8) options.keysOnly = reader.flag();
    else if (reader.field === 9) options.countOnly = reader.flag();
    else if (reader.field === 10) bounds.minMod = reader.number();
    else if (reader.field === 11) bounds.maxMod = reader.number();
    else if (reader.field === 12) bounds.minCreate = reader.number();
    else if (reader.field === 13) bounds.maxCreate = reader.number();
    else reader.skip();
  }
  checkKey(key);
  const sort = { order: sortOrders[order], target: sortTargets[target] };
  if (sort.order === undefined || sort.target === undefined)
    throw new StatusError("BadRequest", "etcdserver: invalid sort option");
  const sortAndFilter = planSortAndFilter(sort.order, sort.target, bounds, limit);
  const { serializable, keysOnly, countOnly } = options;
  const request: RangeRequest = {
    key,
    serializable,
    keysOnly: keysOnly && sort.target !== "value",
    countOnly,
  };
  if (end !== "") request.end = end;
  // If the result is sorted or filtered afterwards, applying the limit now would drop the wrong keys.
  if (limit > 0 && !countOnly && sortAndFilter === undefined) request.limit = limit;
  if (revision > 0) request.revision = revision;
  return { request, sortAndFilter, keysOnly };
}

export function readPut(reader: WireReader): Put {
  const put: Put = { type: "put", key: "", value: empty, lease: "0", previous: false };
  while (reader.next()) {
    if (reader.field === 1) put.key = reader.key();
    else if (reader.field === 2) put.value = reader.bytes();
    else if (reader.field === 3) put.lease = reader.decimal();
    else if (reader.field === 4) put.previous = reader.flag();
    else if (reader.field === 5) put.ignoreValue = reader.flag();
    else if (reader.field === 6) put.ignoreLease = reader.flag();
    else reader.skip();
  }
  checkKey(put.key);
  if (put.ignoreValue === true && put.value.length > 0)
    throw new StatusError("BadRequest", "etcdserver: value is provided");
  if (put.ignoreLease === true && put.lease !== "0")
    throw new StatusError("BadRequest", "etcdserver: lease is provided");
  return put;
}

export function readDelete(reader: WireReader): Operation & { type: "delete" } {
  let key = "";
  let end = "";
  let previous = false;
  while (reader.next()) {
    if (reader.field === 1) key = reader.key();
    else if (reader.field === 2) end = reader.key();
    else if (reader.field === 3) previous = reader.flag();
    else reader.skip();
  }
  checkKey(key);
  return { type: "delete", key, ...(end === "" ? {} : { end }), previous };
}

export function readTransaction(reader: WireReader, depth = 0): ParsedTransaction {
  if (depth > maxDepth) throw new ProtobufError(`transactions are nested more than ${maxDepth} levels deep`);
  const transaction: Transaction = { compare: [], success: [], failure: [] };
  const parsed: ParsedTransaction = { transaction, success: [], failure: [], putBytes: 0 };
  while (reader.next()) {
    if (reader.field === 1) transaction.compare.push(readCompare(reader.message()));
    else if (reader.field === 2 || reader.field === 3) {
      const branch = reader.field === 2 ? "success" : "failure";
      const child = readOperation(reader.message(), depth);
      transaction[branch].push(child.operation);
      parsed[branch].push(child.parsed);
      parsed.putBytes += child.putBytes;
    } else reader.skip();
  }
  return parsed;
}

function readOperation(reader: WireReader, depth: number): ParsedOperation {
  let found: ParsedOperation | undefined;
  while (reader.next()) {
    if (reader.field === 1) {
      const parsed = readRange(reader.message());
      found = { operation: { type: "range", request: parsed.request }, parsed, putBytes: 0 };
    } else if (reader.field === 2) {
      const operation = readPut(reader.message());
      found = { operation, putBytes: putBytesOf(operation) };
    } else if (reader.field === 3) found = { operation: readDelete(reader.message()), putBytes: 0 };
    else if (reader.field === 4) {
      const parsed = readTransaction(reader.message(), depth + 1);
      found = { operation: { type: "txn", txn: parsed.transaction }, parsed, putBytes: parsed.putBytes };
    } else reader.skip();
  }
  // etcd returns this error for an operation of unknown type.
  if (found === undefined) throw new StatusError("BadRequest", "etcdserver: key not found");
  return found;
}

export function putBytesOf({ key, value }: Put): number {
  return key.length + value.length;
}

const operators = ["=", ">", "<", "!="] as const;
const numberTargets = ["version", "create", "mod"] as const;

function readCompare(reader: WireReader): Compare {
  let result = 0;
  let target = 0;
  let key = "";
  let end = "";
  let number = 0;
  let value: Uint8Array = empty;
  let lease = "0";
  while (reader.next()) {
    if (reader.field === 1) result = reader.number();
    else if (reader.field === 2) target = reader.number();
    else if (reader.field === 3) key = reader.key();
    else if (reader.field >= 4 && reader.field <= 6) number = reader.number();
    else if (reader.field === 7) value = reader.bytes();
    else if (reader.field === 8) lease = reader.decimal();
    else if (reader.field === 64) end = reader.key();
    else reader.skip();
  }
  checkKey(key);
  const operator = operators[result];
  if (operator === undefined) throw new StatusError("BadRequest", `trivet: unknown compare result ${result}`);
  const common = { key, ...(end === "" ? {} : { end }), operator };
  const numberTarget = numberTargets[target];
  if (numberTarget !== undefined) return { ...common, target: numberTarget, number };
  if (target === 3) return { ...common, target: "value", value };
  if (target === 4) return { ...common, target: "lease", lease };
  throw new StatusError("BadRequest", `trivet: unknown compare target ${target}`);
}

function checkKey(key: string): void {
  if (key === "") throw new StatusError("BadRequest", "etcdserver: key is not provided");
}
