/**
 * Encodes and decodes the arguments and results of calls to `Backend` (Trivet's key-value storage interface):
 * transactions, ranges and watch events. The Raft log, peer connections and messages between threads all use this
 * encoding.
 */

import { unreachable } from "#lib/base/assert.ts";
import type {
  Compare,
  KeyValue,
  Operation,
  OperationResult,
  RangeRequest,
  RangeResult,
  Transaction,
  TransactionResult,
  WatchEvent,
  WatchRequest,
} from "#lib/backend/backend.ts";
import type { ByteReader, ByteWriter } from "./bytes.ts";
import { MalformedError } from "./bytes.ts";

const operators = ["=", "!=", "<", ">"] as const;
const targets = ["mod", "create", "version", "value", "lease"] as const;
const operationTypes = ["put", "delete", "range", "txn"] as const;

export function writeKeyValue(out: ByteWriter, kv: KeyValue): void {
  out
    .key(kv.key)
    .bytes(kv.value)
    .integer(kv.createRevision)
    .integer(kv.modRevision)
    .integer(kv.version)
    .key(kv.lease);
}

export function readKeyValue(reader: ByteReader): KeyValue {
  return {
    key: reader.key(),
    value: reader.bytes(),
    createRevision: reader.integer(),
    modRevision: reader.integer(),
    version: reader.integer(),
    lease: reader.key(),
  };
}

export function writeRangeRequest(out: ByteWriter, request: RangeRequest): void {
  const flags =
    (request.serializable === true ? 1 : 0) |
    (request.keysOnly === true ? 2 : 0) |
    (request.countOnly === true ? 4 : 0) |
    (request.end === undefined ? 0 : 8) |
    (request.paged === true ? 16 : 0);
  out.byte(flags).key(request.key);
  if (request.end !== undefined) out.key(request.end);
  out.integer(request.limit ?? 0).integer(request.revision ?? 0);
}

export function readRangeRequest(reader: ByteReader): RangeRequest {
  const flags = reader.byte();
  const request: RangeRequest = { key: reader.key() };
  if ((flags & 8) !== 0) request.end = reader.key();
  const limit = reader.integer();
  const revision = reader.integer();
  if (limit !== 0) request.limit = limit;
  if (revision !== 0) request.revision = revision;
  if ((flags & 1) !== 0) request.serializable = true;
  if ((flags & 2) !== 0) request.keysOnly = true;
  if ((flags & 4) !== 0) request.countOnly = true;
  if ((flags & 16) !== 0) request.paged = true;
  return request;
}

export function writeRangeResult(out: ByteWriter, result: RangeResult): void {
  out.integer(result.revision).integer(result.count).boolean(result.more);
  out.list(result.kvs, (kv) => writeKeyValue(out, kv));
}

export function readRangeResult(reader: ByteReader): RangeResult {
  const revision = reader.integer();
  const count = reader.integer();
  const more = reader.boolean();
  return { revision, count, more, kvs: reader.list(() => readKeyValue(reader)) };
}

export function writeTransaction(out: ByteWriter, transaction: Transaction): void {
  out.optional(transaction.fenceTerm, (term) => out.integer(term));
  out.list(transaction.compare, (compare) => writeCompare(out, compare));
  out.list(transaction.success, (operation) => writeOperation(out, operation));
  out.list(transaction.failure, (operation) => writeOperation(out, operation));
}

/** Bounds the recursion. The etcd API accepts 100 levels. */
const maxTransactionDepth = 500;

export function readTransaction(reader: ByteReader, depth = 0): Transaction {
  if (depth > maxTransactionDepth) throw new MalformedError("transactions are nested too deeply");
  const fenceTerm = reader.optional(() => reader.integer());
  const transaction: Transaction = {
    compare: reader.list(() => readCompare(reader)),
    success: reader.list(() => readOperation(reader, depth)),
    failure: reader.list(() => readOperation(reader, depth)),
  };
  if (fenceTerm !== undefined) transaction.fenceTerm = fenceTerm;
  return transaction;
}

export function writeTransactionResult(out: ByteWriter, result: TransactionResult): void {
  out.boolean(result.succeeded).integer(result.revision);
  out.list(result.results, (each) => writeOperationResult(out, each));
}

export function readTransactionResult(reader: ByteReader): TransactionResult {
  return {
    succeeded: reader.boolean(),
    revision: reader.integer(),
    results: reader.list(() => readOperationResult(reader)),
  };
}

export function writeWatchRequest(out: ByteWriter, request: WatchRequest): void {
  out.key(request.key);
  out.optional(request.end, (end) => out.key(end));
  out.integer(request.fromRevision ?? 0);
}

export function readWatchRequest(reader: ByteReader): WatchRequest {
  const request: WatchRequest = { key: reader.key() };
  const end = reader.optional(() => reader.key());
  if (end !== undefined) request.end = end;
  const fromRevision = reader.integer();
  if (fromRevision !== 0) request.fromRevision = fromRevision;
  return request;
}

export function writeWatchEvent(out: ByteWriter, event: WatchEvent): void {
  out.boolean(event.type === "delete");
  writeKeyValue(out, event.kv);
  out.optional(event.previous, (previous) => writeKeyValue(out, previous));
}

export function readWatchEvent(reader: ByteReader): WatchEvent {
  const type = reader.boolean() ? "delete" : "put";
  const kv = readKeyValue(reader);
  const previous = reader.optional(() => readKeyValue(reader));
  return previous === undefined ? { type, kv } : { type, kv, previous };
}

function writeCompare(out: ByteWriter, compare: Compare): void {
  out.byte(targets.indexOf(compare.target)).byte(operators.indexOf(compare.operator)).key(compare.key);
  out.optional(compare.end, (end) => out.key(end));
  if (compare.target === "value") out.bytes(compare.value);
  else if (compare.target === "lease") out.key(compare.lease);
  else out.signed(compare.number);
}

function readCompare(reader: ByteReader): Compare {
  const target = pick(targets, reader.byte());
  const operator = pick(operators, reader.byte());
  const key = reader.key();
  const end = reader.optional(() => reader.key());
  const base = end === undefined ? { key, operator } : { key, operator, end };
  if (target === "value") return { ...base, target, value: reader.bytes() };
  if (target === "lease") return { ...base, target, lease: reader.key() };
  return { ...base, target, number: reader.signed() };
}

function writeOperation(out: ByteWriter, operation: Operation): void {
  out.byte(operationTypes.indexOf(operation.type));
  switch (operation.type) {
    case "put":
      out
        .key(operation.key)
        .bytes(operation.value)
        .key(operation.lease ?? "0");
      out.byte(
        (operation.previous === true ? 1 : 0) |
          (operation.ignoreValue === true ? 2 : 0) |
          (operation.ignoreLease === true ? 4 : 0),
      );
      return;
    case "delete":
      out.key(operation.key);
      out.optional(operation.end, (end) => out.key(end));
      out.boolean(operation.previous === true);
      return;
    case "range":
      writeRangeRequest(out, operation.request);
      return;
    case "txn":
      writeTransaction(out, operation.txn);
      return;
    default:
      unreachable(operation);
  }
}

function readOperation(reader: ByteReader, depth: number): Operation {
  const type = pick(operationTypes, reader.byte());
  switch (type) {
    case "put": {
      const put = { type, key: reader.key(), value: reader.bytes(), lease: reader.key() };
      const flags = reader.byte();
      const previous = (flags & 1) !== 0;
      // ignoreValue and ignoreLease are rare. Omitting them gives most puts the same object shape, which is faster.
      if (flags < 2) return { ...put, previous };
      return { ...put, previous, ignoreValue: (flags & 2) !== 0, ignoreLease: (flags & 4) !== 0 };
    }
    case "delete": {
      const key = reader.key();
      const end = reader.optional(() => reader.key());
      const previous = reader.boolean();
      return end === undefined ? { type, key, previous } : { type, key, end, previous };
    }
    case "range":
      return { type, request: readRangeRequest(reader) };
    case "txn":
      return { type, txn: readTransaction(reader, depth + 1) };
    default:
      return unreachable(type);
  }
}

function writeOperationResult(out: ByteWriter, result: OperationResult): void {
  out.byte(operationTypes.indexOf(result.type));
  switch (result.type) {
    case "put":
      out.optional(result.previous, (previous) => writeKeyValue(out, previous));
      return;
    case "delete":
      out.integer(result.deleted);
      out.list(result.previous, (previous) => writeKeyValue(out, previous));
      return;
    case "range":
      writeRangeResult(out, result.result);
      return;
    case "txn":
      writeTransactionResult(out, result.result);
      return;
    default:
      unreachable(result);
  }
}

function readOperationResult(reader: ByteReader): OperationResult {
  const type = pick(operationTypes, reader.byte());
  switch (type) {
    case "put": {
      const previous = reader.optional(() => readKeyValue(reader));
      return previous === undefined ? { type } : { type, previous };
    }
    case "delete":
      return { type, deleted: reader.integer(), previous: reader.list(() => readKeyValue(reader)) };
    case "range":
      return { type, result: readRangeResult(reader) };
    case "txn":
      return { type, result: readTransactionResult(reader) };
    default:
      return unreachable(type);
  }
}

function pick<T>(choices: readonly T[], index: number): T {
  const choice = choices[index];
  if (choice === undefined) throw new MalformedError(`unknown variant ${index}`);
  return choice;
}
