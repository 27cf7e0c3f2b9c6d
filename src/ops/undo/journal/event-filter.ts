/**
 * Selects the datastore events for the undo journal, the node's log of object changes for `trivet undelete` and `trivet
 * rollback`. It drops heartbeats, status updates and objects that controllers derive, so an idle cluster adds nothing
 * to the journal. It runs for every write, so it compares bytes instead of parsing JSON where it can.
 */
import type { WatchEvent } from "#lib/backend/backend.ts";
import type { Point } from "../plan/timeline.ts";
import { isDerived, isTrackedKind } from "../plan/tracked.ts";
import type { JournalRecord } from "./record.ts";
import { encodeEncrypted, identityOf, parseObject } from "./record.ts";

const headPattern = /^\{"kind":"([^"]+)","apiVersion":"(?:([^"/]+)\/)?[^"/]+","metadata":\{"name":/;
/** Long enough for the longest possible kind, group and version. */
const maxHeadLength = 430;
const statusMember = Buffer.from(',"status":{');
const managersMember = Buffer.from('"managedFields":[');
const deletionMember = Buffer.from("deletionTimestamp");
const endOfList = 0x5d;

export function toJournalChange({
  type,
  kv,
  previous,
}: WatchEvent): Omit<JournalRecord, keyof Point> | undefined {
  if (!kv.key.startsWith("/registry/")) return undefined;
  if ((kv.failure ?? previous?.failure) !== undefined) return { type: "gap", json: Buffer.alloc(0) };
  const json = asBuffer((previous ?? kv).value);
  if (!isTrackedValue(json)) return undefined;
  if (previous === undefined) {
    const identity = kv.version === 1 ? identityOf(json) : undefined;
    return identity && { type: "created", json: identity };
  }
  // An object counts as deleted from the delete request onwards. Later changes come from finalizers, not from the user.
  if (isTerminating(json)) return undefined;
  const after = asBuffer(kv.value);
  const previousValue = (): Buffer =>
    previous.encrypted ? encodeEncrypted(kv.key, previous.encrypted, json) : json;
  if (type === "delete" || isTerminating(after)) return { type: "deleted", json: previousValue() };
  // Encryption key rotation rewrites identical values.
  if (!isTrackedValue(after) || after.equals(json) || isStatusUpdate(json, after)) return undefined;
  return { type: "changed", json: previousValue() };
}

function isTrackedValue(json: Buffer): boolean {
  const [, kind, group = ""] = headPattern.exec(json.toString("latin1", 0, maxHeadLength)) ?? [];
  if (kind === undefined) return false;
  const type = group === "" ? kind : `${kind}.${group}`;
  return isTrackedKind(type) && !isDerived(type, (text) => json.includes(text)) && !json.includes(0x0a);
}

function isTerminating(json: Buffer): boolean {
  return json.includes(deletionMember) && parseObject(json)?.metadata.deletionTimestamp !== undefined;
}

function isStatusUpdate(before: Buffer, after: Buffer): boolean {
  const statusAt = after.lastIndexOf(statusMember);
  if (statusAt < 0) return false;
  const [head, body] = splitAtManagedFields(before.subarray(0, before.lastIndexOf(statusMember)));
  const [newHead, newBody] = splitAtManagedFields(after.subarray(0, statusAt));
  // Built-in kinds serialize the status last. In a custom resource it may be anywhere, but any other change increments
  // the generation.
  return head.equals(newHead) && (body.equals(newBody) || withoutStatus(before) === withoutStatus(after));
}

function splitAtManagedFields(json: Buffer): [Buffer, Buffer] {
  const start = json.indexOf(managersMember);
  return start < 0
    ? [json.subarray(0, 0), json]
    : [json.subarray(0, start), json.subarray(json.indexOf(endOfList, start))];
}

function withoutStatus(json: Buffer): string {
  const object = parseObject(json);
  const metadata = { ...object?.metadata, managedFields: undefined };
  return JSON.stringify({ ...object, metadata, status: undefined });
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
