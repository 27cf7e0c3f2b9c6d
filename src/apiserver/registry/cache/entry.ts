/**
 * A watch cache entry: one object's JSON bytes, ready to send, and the fields that selectors need. Stored bytes have no
 * resourceVersion, because the datastore's revision is authoritative. It is spliced in here once, without parsing.
 *
 * An `item` is the object without kind and apiVersion, which is how built-in kinds appear in lists:
 * `{"metadata":{"name":"a","uid":"…","resourceVersion":"7",…},…}`.
 */
import { parseServedJson } from "#lib/base/exact-json.ts";
import type { KeyValue } from "#lib/backend/backend.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import { rawJson } from "#kube/kinds/go/raw-json.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import type { KubeObject, ObjectMeta } from "#kube/kinds/object.ts";
import type { Labels } from "#kube/kinds/label-selector.ts";
import { unreadableError } from "./unreadable-objects.ts";

const metadataStart = '"metadata":{';

export interface CodecOptions {
  /** Codecs for other versions in which objects may be stored, if those differ in more than their apiVersion. */
  others?: readonly ObjectCodec[];
  /** Adapts an object that was stored under an earlier schema to the current schema. */
  refresh?: ((object: KubeObject) => KubeObject) | undefined;
}

/** The storage encoding of one resource: the constant prefix of its bytes, and its selectable fields. */
export class ObjectCodec {
  readonly apiVersion: string;
  readonly kindName: string;
  /** For example `{"kind":"Pod","apiVersion":"v1",`. */
  readonly head: Buffer;
  readonly headText: string;
  readonly fieldSelectors: NonNullable<AnyKind["fieldSelectors"]>;
  readonly #storedHead: Buffer;
  readonly #rawField: string | undefined;
  readonly #others: readonly ObjectCodec[];
  readonly #refresh: ((object: KubeObject) => KubeObject) | undefined;

  constructor(kind: AnyKind, options: CodecOptions = {}) {
    this.apiVersion = kind.group === "" ? kind.version : `${kind.group}/${kind.version}`;
    this.kindName = kind.kind;
    this.headText = `{"kind":${JSON.stringify(kind.kind)},"apiVersion":${JSON.stringify(this.apiVersion)},`;
    this.head = Buffer.from(this.headText);
    this.#storedHead = Buffer.from(this.headText + metadataStart);
    this.fieldSelectors = kind.fieldSelectors ?? {};
    this.#rawField = kind.rawField;
    this.#others = options.others ?? [];
    this.#refresh = options.refresh;
  }

  /** Returns the codec of the version in which a value is stored. */
  of(value: Uint8Array): ObjectCodec {
    const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    return this.#others.find((each) => each.#hasStoredHead(bytes)) ?? this;
  }

  /** Returns the codec that stores objects of this version without conversion. Defaults to this codec. */
  withVersion(apiVersion: string | undefined): ObjectCodec {
    return this.#others.find((each) => each.apiVersion === apiVersion) ?? this;
  }

  /** Reports whether a value is stored in this codec's version. */
  hasVersionOf(value: Uint8Array): boolean {
    return this.#hasStoredHead(Buffer.from(value.buffer, value.byteOffset, value.byteLength));
  }

  #hasStoredHead(bytes: Buffer): boolean {
    const start = this.#storedHead.length;
    return (
      bytes.length > start &&
      bytes.compare(this.#storedHead, 0, start, 0, start) === 0 &&
      bytes[start] === 0x22
    );
  }

  /** Returns the bytes to store. The object must have metadata with at least a name. */
  encode(object: KubeObject): Buffer {
    const { kind: _kind, apiVersion: _apiVersion, metadata, ...rest } = object;
    const { resourceVersion: _resourceVersion, ...meta } = metadata;
    // Write the fields that precede resourceVersion first, in upstream's order. `item` inserts it after them.
    const { name, generateName, namespace, uid, ...others } = meta;
    const first = JSON.stringify({ name, generateName, namespace, uid, ...others });
    // Serialize the rest separately, because JavaScript would order a numeric key such as "404" before the kind.
    const last = this.#json(rest).slice(1);
    return Buffer.from(`${this.headText}"metadata":${first}${last === "}" ? "" : ","}${last}`);
  }

  #json(object: object): string {
    if (this.#rawField === undefined) return JSON.stringify(object);
    const fields = Object.entries(object)
      .filter(([, value]) => value !== undefined)
      .map(([key, value]) => `"${key}":${key === this.#rawField ? rawJson(value) : JSON.stringify(value)}`);
    return `{${fields.join(",")}}`;
  }

  /** Converts a stored value to item bytes, with its resourceVersion. */
  item(value: Uint8Array, revision: number): Buffer {
    const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    // A raw field's keys may be stored in a different order, so such objects are re-encoded.
    const isCanonical =
      this.#refresh === undefined && this.#rawField === undefined && this.#hasStoredHead(bytes);
    const rest = isCanonical ? bytes.subarray(this.#storedHead.length) : this.#reencode(bytes);
    collectAfterLargeValue(value.length);
    const offset = endOfUid(rest);
    const opening = `{${metadataStart}`;
    const injected = offset === 0 ? `"resourceVersion":"${revision}",` : `,"resourceVersion":"${revision}"`;
    // Avoid the shared buffer pool, because a long-lived slice would retain the whole slab.
    const item = Buffer.allocUnsafeSlow(opening.length + injected.length + rest.length);
    item.write(opening, 0, "latin1");
    rest.copy(item, opening.length, 0, offset);
    item.write(injected, opening.length + offset, "latin1");
    rest.copy(item, opening.length + offset + injected.length, offset);
    return item;
  }

  /** The item of an object that is not stored (dry run): it has no resourceVersion. */
  itemWithoutRevision(value: Buffer): Buffer {
    return Buffer.concat([Buffer.from("{"), value.subarray(this.head.length)]);
  }

  /** Re-encodes bytes that have a different field order or version, or an earlier schema. */
  #reencode(bytes: Buffer): Buffer {
    const object = parseServedJson(bytes.toString("utf8")) as KubeObject;
    return this.encode(this.#refresh?.(object) ?? object).subarray(this.#storedHead.length);
  }

  decode(item: Buffer): KubeObject {
    collectAfterLargeValue(item.length);
    return parseServedJson(this.headText + item.toString("utf8", 1)) as KubeObject;
  }
}

const beforeUid = ["name", "generateName", "namespace"];

/**
 * Returns the offset after the uid's value in the bytes that follow `"metadata":{`, or 0 if uid is not a leading field.
 */
function endOfUid(bytes: Buffer): number {
  for (let offset = 0; bytes[offset] === quote;) {
    const endOfKey = bytes.indexOf(quote, offset + 1);
    if (endOfKey < 0 || bytes[endOfKey + 2] !== quote) return 0;
    const key = bytes.toString("latin1", offset + 1, endOfKey);
    let end = endOfKey + 3;
    while (end < bytes.length && bytes[end] !== quote) end += bytes[end] === backslash ? 2 : 1;
    if (key === "uid") return end + 1;
    if (!beforeUid.includes(key)) return 0;
    offset = end + 2;
  }
  return 0;
}

/** The metadata that stays in memory when a value is evicted. */
export type MetadataSummary = {
  [Field in "uid" | "labels" | "ownerReferences" | "deletionTimestamp"]: ObjectMeta[Field] | undefined;
};

/** Few entries are in this set, so it needs less memory than a field. */
const inOtherVersion = new WeakSet<Entry>();

export class Entry {
  readonly key: string;
  readonly namespace: string;
  readonly name: string;
  readonly revision: number;
  readonly item: Buffer;
  readonly codec: ObjectCodec;
  #fields: Record<string, string> | undefined;
  #labels: Labels;
  #hasParsedLabels = false;

  constructor(
    codec: ObjectCodec,
    identity: { key: string; namespace: string; name: string },
    item: Buffer,
    revision: number,
  ) {
    this.codec = codec;
    this.key = identity.key;
    this.namespace = identity.namespace;
    this.name = identity.name;
    this.revision = revision;
    this.item = item;
  }

  static fromKeyValue(codec: ObjectCodec, keyPrefix: string, kv: KeyValue): Entry {
    if (kv.failure !== undefined) throw unreadableError(kv.key, kv.failure);
    const storedCodec = codec.of(kv.value);
    const item = storedCodec.item(kv.value, kv.modRevision);
    const entry = new Entry(storedCodec, parseKey(kv.key, keyPrefix), item, kv.modRevision);
    if (!codec.hasVersionOf(kv.value)) inOtherVersion.add(entry);
    return entry;
  }

  get sizeBytes(): number {
    return this.item.length;
  }

  /** Unlike an `EvictableEntry`, an entry always has its value. */
  get resident(): Entry {
    return this;
  }

  /** True if the object is not stored in the storage version. `item` does not show that without a conversion webhook. */
  get hasOutdatedVersion(): boolean {
    return inOtherVersion.has(this);
  }

  /** Returns the same object with a later resourceVersion, for a DELETED event. */
  atRevision(revision: number): Entry {
    const marker = '"resourceVersion":"';
    const start = this.item.indexOf(marker) + marker.length;
    const end = this.item.indexOf('"', start);
    const item = Buffer.concat([
      this.item.subarray(0, start),
      Buffer.from(String(revision)),
      this.item.subarray(end),
    ]);
    return new Entry(this.codec, this, item, revision);
  }

  /** Returns an entry with the same key and revision for `object`, which is this object in another API version. */
  convertedTo(codec: ObjectCodec, object: KubeObject): Entry {
    const value = codec.encode(object);
    const item =
      object.metadata.resourceVersion === undefined
        ? codec.itemWithoutRevision(value)
        : codec.item(value, this.revision);
    return new Entry(codec, this, item, this.revision);
  }

  /** Parsed on first use, because most responses and events involve no selector. */
  get labels(): Labels {
    if (!this.#hasParsedLabels) {
      this.#labels = labelsOf(this);
      this.#hasParsedLabels = true;
    }
    return this.#labels;
  }

  get summary(): MetadataSummary {
    const { uid, labels, ownerReferences, deletionTimestamp } = this.decodeMetadata();
    return { uid, labels, ownerReferences, deletionTimestamp };
  }

  /** A cheap length check. Returns false if the stored value certainly differs from this entry. */
  mayEqual(value: Buffer): boolean {
    const added = `"resourceVersion":"${this.revision}",`.length - (this.codec.head.length - 1);
    return value.length + added === this.item.length;
  }

  /** Returns a new copy, which the caller may modify. */
  decode(): KubeObject {
    return this.codec.decode(this.item);
  }

  /** Like `decode`, but parses only the metadata. */
  decodeMetadata(): ObjectMeta {
    const metadata = metadataSlice(this.item);
    return metadata === undefined
      ? this.decode().metadata
      : (parseServedJson(metadata.toString("utf8")) as ObjectMeta);
  }

  /** Builds a response or watch event in one buffer: the object with kind and apiVersion, between two ASCII strings. */
  framed(before: string, after: string): Buffer {
    collectAfterLargeValue(this.item.length);
    const { head } = this.codec;
    const start = before.length + head.length;
    const bytes = Buffer.allocUnsafe(start + this.item.length - 1 + after.length);
    bytes.write(before, 0, "latin1");
    head.copy(bytes, before.length);
    this.item.copy(bytes, start, 1);
    bytes.write(after, bytes.length - after.length, "latin1");
    return bytes;
  }

  /** Returns the value of a selectable field, or undefined if the kind has no such field. */
  field(name: string): string | undefined {
    if (name === "metadata.name") return this.name;
    if (name === "metadata.namespace") return this.namespace;
    return this.fields?.[name];
  }

  /** The kind's own selectable fields, or undefined if it has none. Parsed on first use. */
  get fields(): Readonly<Record<string, string>> | undefined {
    if (this.#fields !== undefined) return this.#fields;
    const selectors = Object.entries(this.codec.fieldSelectors);
    if (selectors.length === 0) return undefined;
    const object = this.decode();
    return (this.#fields = Object.fromEntries(selectors.map(([field, valueOf]) => [field, valueOf(object)])));
  }
}

function parseKey(key: string, keyPrefix: string): { key: string; namespace: string; name: string } {
  const rest = key.slice(keyPrefix.length);
  const slash = rest.indexOf("/");
  if (slash < 0) return { key, namespace: "", name: rest };
  return { key, namespace: rest.slice(0, slash), name: rest.slice(slash + 1) };
}

const labelsMarker = '"labels":{';

function labelsOf(entry: Entry): Labels {
  if (entry.item.indexOf(labelsMarker) < 0) return undefined;
  const { labels } = entry.decodeMetadata();
  return labels === undefined || Object.keys(labels).length === 0 ? undefined : labels;
}

const quote = 0x22;
const backslash = 0x5c;
const open = 0x7b;
const close = 0x7d;

/** Finds the bytes of the metadata object with a cheap scan for balanced braces outside strings. */
function metadataSlice(item: Buffer): Buffer | undefined {
  const start = '{"metadata":'.length;
  let depth = 0;
  for (let offset = start; offset < item.length; offset++) {
    const byte = item[offset];
    if (byte === quote) {
      offset++;
      while (offset < item.length && item[offset] !== quote) offset += item[offset] === backslash ? 2 : 1;
    } else if (byte === open) {
      depth++;
    } else if (byte === close) {
      depth--;
      if (depth === 0) return item.subarray(start, offset + 1);
    }
  }
  return undefined;
}
