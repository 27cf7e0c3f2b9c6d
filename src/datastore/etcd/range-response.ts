/**
 * Responds to etcd's Range call in bounded memory. The response is a single gRPC message, which starts with its length.
 * A large range is therefore read twice at one revision: to measure it, and to send it as the client reads.
 */
import type { Backend, KeyValue, RangeRequest } from "#lib/backend/backend.ts";
import { isPaged, readPages } from "#lib/backend/pages.ts";
import type { FramedMessage } from "#lib/http2/grpc/message-reader.ts";
import { messagePrefix } from "#lib/http2/grpc/message-reader.ts";
import { checkLoad } from "./load-limit.ts";
import type { ParsedRange } from "./requests.ts";
import { writeHeader, writeRange, writeRangeEnd, writeRangeKeys } from "./responses.ts";
import { encode, encodeMessage } from "./rpc.ts";
import type { StatusCache } from "./status-cache.ts";

/** A response up to this size is kept from the first read. */
const maxKeptBytes = 8 << 20;

export async function respondToRange(
  backend: Backend,
  status: StatusCache,
  range: ParsedRange,
): Promise<FramedMessage | AsyncIterable<Buffer>> {
  const needsAllKeys = range.sortAndFilter !== undefined;
  if (needsAllKeys) await checkLoad(backend, [range.request]);
  const request = { ...range.request, paged: !needsAllKeys };
  const first = await backend.range(request);
  const header = await status.header(first.revision);
  if (!isPaged(request) || !first.more) return encodeMessage((out) => writeRange(out, header, range, first));

  const { limit = Infinity, revision = first.revision, ...rest } = range.request;
  const { count } = await backend.range({ ...rest, revision, countOnly: true });
  async function* encodeParts(): AsyncGenerator<Buffer> {
    yield encode((out) => writeHeader(out, header));
    for await (const kvs of readRest(backend, { ...rest, revision }, first.kvs, Math.min(limit, count)))
      yield encode((out) => writeRangeKeys(out, kvs, range.keysOnly));
    yield encode((out) => writeRangeEnd(out, count > limit, count));
  }
  const kept: Buffer[] = [];
  let sizeBytes = 0;
  for await (const part of encodeParts()) {
    sizeBytes += part.length;
    if (sizeBytes <= maxKeptBytes) kept.push(part);
  }
  return withPrefix(messagePrefix(sizeBytes), sizeBytes <= maxKeptBytes ? kept : encodeParts());
}

/** Yields `first`, and then the pages that follow it, up to `count` keys in all. */
async function* readRest(
  backend: Backend,
  request: RangeRequest,
  first: KeyValue[],
  count: number,
): AsyncGenerator<KeyValue[]> {
  yield first;
  let remaining = count - first.length;
  if (remaining <= 0) return;
  for await (const { kvs } of readPages(backend, {
    ...request,
    key: `${first.at(-1)!.key}\0`,
    end: request.end!,
  })) {
    yield kvs.slice(0, remaining);
    remaining -= kvs.length;
    if (remaining <= 0) return;
  }
}

async function* withPrefix(
  prefix: Buffer,
  parts: Iterable<Buffer> | AsyncIterable<Buffer>,
): AsyncGenerator<Buffer> {
  yield prefix;
  yield* parts;
}
