/**
 * Encodes the results of `Backend` (Trivet's key-value storage interface) as etcd's protobuf responses. Field numbers
 * follow `rpc.proto`.
 */
import type {
  KeyValue,
  OperationResult,
  RangeResult,
  TransactionResult,
  WatchEvent,
} from "#lib/backend/backend.ts";
import type { Proto3Writer } from "#lib/protobuf/writer.ts";
import { applySortAndFilter } from "./range-sorting.ts";
import type { ParsedTransaction, ParsedRange } from "./requests.ts";

/** etcd's ResponseHeader, the first field of every response. */
export interface ResponseHeader {
  /** The cluster ID and member ID. They never change, so they are encoded in advance. */
  ids: Uint8Array;
  term: number;
  revision: number;
}

export function writeHeader(out: Proto3Writer, { ids, term, revision }: ResponseHeader): Proto3Writer {
  return out.message(1, () => out.raw(ids).number(3, revision).number(4, term));
}

export function writeRange(
  out: Proto3Writer,
  header: ResponseHeader,
  { sortAndFilter, keysOnly }: ParsedRange,
  range: RangeResult,
): void {
  const { kvs, more } = sortAndFilter === undefined ? range : applySortAndFilter(sortAndFilter, range.kvs);
  writeHeader(out, header);
  writeRangeKeys(out, kvs, keysOnly);
  writeRangeEnd(out, more, range.count);
}

export function writeRangeKeys(out: Proto3Writer, kvs: readonly KeyValue[], keysOnly: boolean): void {
  for (const kv of kvs) writeKeyValue(out, 2, kv, keysOnly);
}

export function writeRangeEnd(out: Proto3Writer, more: boolean, count: number): void {
  out.flag(3, more).number(4, count);
}

export function writePut(out: Proto3Writer, header: ResponseHeader, result: OperationResult): void {
  writeHeader(out, header);
  if (result.type === "put" && result.previous !== undefined) writeKeyValue(out, 2, result.previous);
}

export function writeDelete(out: Proto3Writer, header: ResponseHeader, result: OperationResult): void {
  writeHeader(out, header);
  if (result.type !== "delete") return;
  out.number(2, result.deleted);
  for (const previous of result.previous) writeKeyValue(out, 3, previous);
}

export function writeTransaction(
  out: Proto3Writer,
  header: ResponseHeader,
  request: ParsedTransaction,
  { succeeded, results }: TransactionResult,
): void {
  const requests = succeeded ? request.success : request.failure;
  writeHeader(out, header).flag(2, succeeded);
  for (const [index, result] of results.entries())
    out.message(3, () => writeOperationResult(out, header, requests[index], result));
}

function writeOperationResult(
  out: Proto3Writer,
  header: ResponseHeader,
  request: ParsedRange | ParsedTransaction | undefined,
  result: OperationResult,
): void {
  if (result.type === "put") out.message(2, () => writePut(out, header, result));
  else if (result.type === "delete") out.message(3, () => writeDelete(out, header, result));
  else if (result.type === "range")
    out.message(1, () => writeRange(out, header, request as ParsedRange, result.result));
  else out.message(4, () => writeTransaction(out, header, request as ParsedTransaction, result.result));
}

export function writeEvent(out: Proto3Writer, field: number, event: WatchEvent, withPrevious: boolean): void {
  const { type, kv, previous } = event;
  out.message(field, () => {
    out.flag(1, type === "delete");
    if (type === "put") writeKeyValue(out, 2, kv);
    else out.message(2, () => out.key(1, kv.key).number(3, kv.modRevision));
    if (withPrevious && previous !== undefined) writeKeyValue(out, 3, previous);
  });
}

function writeKeyValue(out: Proto3Writer, field: number, kv: KeyValue, keysOnly = false): void {
  out.message(field, () => {
    out.key(1, kv.key).number(2, kv.createRevision).number(3, kv.modRevision).number(4, kv.version);
    if (!keysOnly) out.data(5, kv.value);
    out.decimal(6, kv.lease);
  });
}

/** Converts a member ID of 16 hex digits to the decimal form that etcd uses. */
export function wireId(hex: string): string {
  return BigInt(`0x${hex}`).toString();
}
