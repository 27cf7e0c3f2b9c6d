/**
 * Encodes and decodes the undo journal, the node's log of object changes for `trivet undelete` and `trivet rollback`.
 * Each line is "CHECKSUM TYPE REVISION TIME JSON". A change record holds the object as it was *before* the change,
 * because the result is in the next record or in the cluster. A marker holds no object, and a thinned record holds only
 * its identity. The previous release takes a thinned record for a gap.
 */
import { crc32 } from "node:zlib";
import { parseExactJson } from "#lib/base/exact-json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { ChangeType, Point } from "../plan/timeline.ts";

export interface JournalRecord extends Point {
  /**
   * There are two marker types. "seen" means that the journal is complete up to this revision. "gap" means that changes
   * since the previous marker may be missing.
   */
  type: ChangeType | "seen" | "gap";
  isThinned?: boolean;
  json: Buffer;
}

const checksumLength = 8;
const newline = 0x0a;
const headPattern = /^ (thinned-)?(created|changed|deleted|seen|gap) (\d+) (\d+) /;
const maxHeadLength = 56;

export function encodeMarker(type: "seen" | "gap", { revision, timeMs }: Point): Buffer {
  return encodeRecord({ type, revision, timeMs, json: Buffer.alloc(0) });
}

export function encodeRecord({ type, isThinned, revision, timeMs, json }: JournalRecord): Buffer {
  const head = ` ${isThinned ? "thinned-" : ""}${type} ${revision} ${Math.floor(timeMs)} `;
  const line = Buffer.allocUnsafe(checksumLength + head.length + json.length + 1);
  line.write(head, checksumLength, "latin1");
  json.copy(line, checksumLength + head.length);
  line[line.length - 1] = newline;
  line.write(checksumOf(line), 0, "latin1");
  return line;
}

/** Yields each complete line with its end offset. `record` is undefined if the line is corrupt. */
export function* decodeRecords(
  bytes: Buffer,
): Generator<{ record: JournalRecord | undefined; line: Buffer; end: number }> {
  for (let start = 0, end; (end = bytes.indexOf(newline, start) + 1) > 0; start = end) {
    const line = bytes.subarray(start, end);
    yield { record: decodeLine(line), line, end };
  }
}

/**
 * Encodes an object that is encrypted at rest, as its datastore key, its ciphertext, and what remains if it is thinned
 * out.
 */
export function encodeEncrypted(key: string, stored: Uint8Array, plain: Buffer): Buffer {
  const identity = identityIn(plain);
  const summary = identity && withOwners(identity, plain);
  return Buffer.from(JSON.stringify([key, Buffer.from(stored).toString("base64"), summary]));
}

/** Decodes the output of `encodeEncrypted`. Returns undefined for an unencrypted object. */
export function decodeEncrypted(json: Buffer): { key: string; stored: Buffer } | undefined {
  const [key, stored] = parseEncrypted(json) ?? [];
  return key === undefined ? undefined : { key, stored: Buffer.from(stored!, "base64") };
}

/** Returns the identity in a record. The previous release stored none for an encrypted object. */
export function identityIn(json: Buffer): KubeObject | undefined {
  if (json.length === 0) return undefined;
  const encrypted = parseEncrypted(json);
  return encrypted ? (encrypted[2] ?? undefined) : parseObject(identityOf(json) ?? json);
}

/** Adds the owner references of the object in a record to its identity. */
export function withOwners(identity: KubeObject, json: Buffer): KubeObject {
  const ownerReferences = json.includes('"ownerReferences":') && parseObject(json)?.metadata.ownerReferences;
  return ownerReferences ? { ...identity, metadata: { ...identity.metadata, ownerReferences } } : identity;
}

/** Returns undefined if the value is not a Kubernetes object. The etcd API can store arbitrary values. */
export function parseObject(json: Uint8Array): KubeObject | undefined {
  try {
    const text = Buffer.from(json.buffer, json.byteOffset, json.byteLength).toString("utf8");
    const object = parseExactJson(text) as Partial<KubeObject> | null;
    return typeof object?.metadata?.name === "string" ? (object as KubeObject) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the kind, name and UID of a stored object as JSON. It copies a prefix, because the API server serializes
 * these fields first. Returns undefined if the value has no UID.
 */
export function identityOf(value: Buffer): Buffer | undefined {
  const uidPrefix = '"uid":"';
  const offset = value.indexOf(uidPrefix);
  if (offset < 0) return undefined;
  return Buffer.concat([value.subarray(0, value.indexOf('"', offset + uidPrefix.length)), identityEnd]);
}

const identityEnd = Buffer.from('"}}');

function parseEncrypted(json: Buffer): [string, string, (KubeObject | null)?] | undefined {
  return json[0] === "[".charCodeAt(0) ? JSON.parse(json.toString()) : undefined;
}

function decodeLine(line: Buffer): JournalRecord | undefined {
  if (line.toString("latin1", 0, checksumLength) !== checksumOf(line)) return undefined;
  const head = headPattern.exec(line.toString("latin1", checksumLength, checksumLength + maxHeadLength));
  if (head === null) return undefined;
  return {
    type: head[2] as JournalRecord["type"],
    isThinned: head[1] !== undefined,
    revision: Number(head[3]),
    timeMs: Number(head[4]),
    json: line.subarray(checksumLength + head[0].length, -1),
  };
}

function checksumOf(line: Buffer): string {
  return crc32(line.subarray(checksumLength)).toString(16).padStart(checksumLength, "0");
}
