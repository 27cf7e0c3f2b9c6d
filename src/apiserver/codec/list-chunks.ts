/**
 * Streams long lists whose items must be re-encoded: tables, metadata only, YAML, protobuf and pretty JSON. Yields to
 * the event loop after every millisecond of work, regardless of the list's length.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { internalError } from "#lib/base/status.ts";
import type { Clock } from "#lib/base/ports.ts";
import { WireWriter } from "#lib/protobuf/writer.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import { batchesOf } from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListPage } from "./handler-result.ts";
import type { Representation } from "./negotiate.ts";
import { protobufList } from "./protobuf-object.ts";
import { toYaml } from "#kube/yaml/write.ts";

export interface ListSource extends Pick<ListPage, "entries" | "load"> {
  /** The list without its items. */
  head: Record<string, unknown>;
  /** The field that holds the items. */
  field: string;
  toItem(entry: Entry): unknown;
}

const timeSliceMs = 1;
/** Each chunk is compressed in another thread and wakes the client, which costs more than one time slice of work. */
const minChunkLength = 64 * 1024;
/** The items of a protobuf list beyond this size are encoded twice instead of being kept. */
const maxKeptBytes = 16 << 20;

export function encodeListChunks(
  list: ListSource,
  representation: Representation,
  clock: Clock,
): AsyncIterable<Uint8Array> {
  return representation.format === "protobuf"
    ? protobufChunks(list, clock)
    : textChunks(list, textForm(list, representation), clock);
}

interface TextForm {
  before: string;
  between: string;
  after: string;
  item(value: unknown): string;
}

/** Serializing a list with only this item reveals the text before and after the items. */
const placeholder = "ITEMS-STAND-HERE";

function textForm({ head, field }: ListSource, { format, pretty }: Representation): TextForm {
  const template = { ...head, [field]: [placeholder] };
  if (format === "yaml") {
    const [before = "", after = ""] = toYaml(template).split(`- ${placeholder}\n`);
    return { before, between: "", after, item: (value) => toYaml([value]) };
  }
  const indent = pretty ? 2 : undefined;
  const [before = "", after = ""] = JSON.stringify(template, undefined, indent).split(`"${placeholder}"`);
  if (!pretty) return { before, between: ",", after: `${after}\n`, item: (value) => JSON.stringify(value) };
  const lineStart = "\n    ";
  const item = (value: unknown): string =>
    JSON.stringify(value, undefined, indent).replaceAll("\n", lineStart);
  return { before, between: `,${lineStart}`, after, item };
}

async function* textChunks(list: ListSource, form: TextForm, clock: Clock): AsyncGenerator<Uint8Array> {
  let text = form.before;
  let separator = "";
  yield* encodeItems(list, clock, (item) => {
    text += separator + form.item(item);
    separator = form.between;
    if (text.length < minChunkLength) return undefined;
    const chunk = Buffer.from(text);
    text = "";
    return chunk;
  });
  yield Buffer.from(text + form.after);
}

/** The total length comes first in protobuf, so nothing can be sent until the last item has been encoded once. */
async function* protobufChunks(list: ListSource, clock: Clock): AsyncGenerator<Uint8Array> {
  const form = protobufList(list.head);
  const writer = new WireWriter();
  const kept: Uint8Array[] = [];
  let [keptItems, keptBytes, totalBytes] = [0, 0, 0];
  yield* encodeItems(list, clock, (item) => {
    form.item(writer, item as Record<string, unknown>);
    const isKept = keptBytes < maxKeptBytes;
    if (isKept) keptItems++;
    if (isKept && writer.length < minChunkLength) return undefined;
    const chunk = writer.finish();
    totalBytes += chunk.length;
    if (isKept) {
      kept.push(chunk);
      keptBytes += chunk.length;
    }
    return undefined;
  });
  const last = writer.finish();
  const { before, after } = form.around(totalBytes + last.length);
  yield before;
  while (kept.length > 0) yield kept.shift()!;
  yield last;
  let missingBytes = totalBytes - keptBytes;
  yield* encodeItems({ ...list, entries: list.entries.slice(keptItems) }, clock, (item) => {
    form.item(writer, item as Record<string, unknown>);
    if (writer.length < Math.min(minChunkLength, missingBytes)) return undefined;
    missingBytes -= writer.length;
    return writer.finish();
  });
  // Only a conversion webhook can give another result the second time.
  if (missingBytes !== 0) throw internalError("the list's objects changed while they were being encoded");
  yield after;
}

/** Passes each item to `encode`, and yields the chunks that it returns. */
async function* encodeItems(
  list: ListSource,
  clock: Clock,
  encode: (item: unknown) => Uint8Array | undefined,
): AsyncGenerator<Uint8Array> {
  let sliceEndsMs = clock.monotonicMs() + timeSliceMs;
  for (const batch of batchesOf(list.entries)) {
    for (const entry of await list.load(batch)) {
      const chunk = encode(list.toItem(entry));
      const isLate = clock.monotonicMs() >= sliceEndsMs;
      // An empty chunk lets the reader apply backpressure.
      if (chunk !== undefined || isLate) yield chunk ?? new Uint8Array();
      if (!isLate) continue;
      await nextTurn();
      sliceEndsMs = clock.monotonicMs() + timeSliceMs;
    }
  }
}
