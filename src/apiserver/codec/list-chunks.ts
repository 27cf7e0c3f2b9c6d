/**
 * Streams long lists whose items must be re-encoded: tables, metadata only, YAML, protobuf and pretty JSON. Yields to
 * the event loop after every millisecond of work, regardless of the list's length.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Clock } from "#lib/base/ports.ts";
import { WireWriter } from "#lib/protobuf/writer.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import type { Representation } from "./negotiate.ts";
import { protobufList } from "./protobuf-object.ts";
import { toYaml } from "#kube/yaml/write.ts";

export interface ListSource {
  /** The list without its items. */
  head: Record<string, unknown>;
  /** The field that holds the items. */
  field: string;
  entries: readonly Entry[];
  toItem(entry: Entry): unknown;
}

const timeSliceMs = 1;
/** Each chunk is compressed in another thread and wakes the client, which costs more than one time slice of work. */
const minChunkLength = 64 * 1024;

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
  let sliceEndsMs = clock.monotonicMs() + timeSliceMs;
  for (const [index, entry] of list.entries.entries()) {
    text += (index === 0 ? "" : form.between) + form.item(list.toItem(entry));
    if (clock.monotonicMs() < sliceEndsMs) continue;
    // Yield an empty chunk if there is too little text, so that the reader can still apply backpressure.
    const isEnough = text.length >= minChunkLength;
    yield Buffer.from(isEnough ? text : "");
    if (isEnough) text = "";
    await nextTurn();
    sliceEndsMs = clock.monotonicMs() + timeSliceMs;
  }
  yield Buffer.from(text + form.after);
}

/** The total length comes first in protobuf, so nothing can be sent until the last item is encoded. */
async function* protobufChunks(list: ListSource, clock: Clock): AsyncGenerator<Uint8Array> {
  const form = protobufList(list.head);
  const writer = new WireWriter();
  const chunks: Uint8Array[] = [];
  let sliceEndsMs = clock.monotonicMs() + timeSliceMs;
  for (const entry of list.entries) {
    form.item(writer, list.toItem(entry) as Record<string, unknown>);
    if (writer.length >= minChunkLength) chunks.push(writer.finish());
    if (clock.monotonicMs() < sliceEndsMs) continue;
    // Yield an empty chunk, so that the reader can apply backpressure.
    yield new Uint8Array();
    await nextTurn();
    sliceEndsMs = clock.monotonicMs() + timeSliceMs;
  }
  chunks.push(writer.finish());
  const { before, after } = form.around(chunks.reduce((sum, { length }) => sum + length, 0));
  yield before;
  while (chunks.length > 0) yield chunks.shift()!;
  yield after;
}
