/**
 * Thins out the undo journal, the node's log of object changes for `trivet undelete` and `trivet rollback`. A thinned
 * record keeps its place and loses its object, so that a request for that version is refused, and never gets another.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { crdType, idOf, typeOf } from "../plan/identity.ts";
import type { JournalRecord } from "./record.ts";
import { decodeRecords, encodeRecord, identityIn, withOwners } from "./record.ts";

/** The types of the records that contain an object. Each has its own size limit. */
export type VersionType = "changed" | "deleted";

export interface Version {
  revision: number;
  sizeBytes: number;
  id: string;
  namespace: string;
  /** Other objects or a volume's data can be restored only with the last deletion of this object. */
  isPrerequisite: boolean;
}

const prerequisiteTypes = new Set(["Namespace", crdType, "PersistentVolume", "PersistentVolumeClaim"]);
/** A later record of the same namespace counts this much against a version, compared with one of the same object. */
const namespaceWeight = 1 / 16;

/** Lists the versions of one type in a segment. A record whose object cannot be named is never thinned out. */
export function* listVersions(segment: Buffer, type: VersionType): Generator<Version> {
  for (const { record, line } of decodeRecords(segment)) {
    const identity = record?.type === type && !record.isThinned ? identityIn(record.json) : undefined;
    if (record === undefined || identity === undefined) continue;
    yield {
      revision: record.revision,
      sizeBytes: line.length,
      id: idOf(identity),
      namespace: identity.metadata.namespace ?? "",
      isPrerequisite: type === "deleted" && prerequisiteTypes.has(typeOf(identity)),
    };
  }
}

/**
 * Selects versions of at least `excessBytes`, if possible. `versions` are oldest first. The object whose versions take
 * the most space loses its oldest first, and many objects in one namespace count like a busy object.
 */
export function selectVersions<V extends Version>(versions: readonly V[], excessBytes: number): V[] {
  const laterBytes = new Map<string, number>();
  const laterRecords = new Map<string, number>();
  const ranked: { version: V; cost: number }[] = [];
  for (const version of versions.toReversed()) {
    const { id, namespace, sizeBytes, isPrerequisite } = version;
    const [objectBytes, neighbors] = [laterBytes.get(id) ?? 0, laterRecords.get(namespace) ?? 0];
    laterBytes.set(id, objectBytes + sizeBytes);
    laterRecords.set(namespace, neighbors + 1);
    if (objectBytes > 0 || !isPrerequisite)
      ranked.push({ version, cost: objectBytes + sizeBytes * (1 + neighbors * namespaceWeight) });
  }
  const selected: V[] = [];
  let freedBytes = 0;
  for (const { version } of ranked.sort((a, b) => b.cost - a.cost)) {
    if (freedBytes >= excessBytes) break;
    selected.push(version);
    freedBytes += version.sizeBytes;
  }
  return selected;
}

/** Returns the segment without the objects of these versions, and without the lines that then say nothing. */
export function thinSegment(segment: Buffer, versions: readonly Version[]): Buffer {
  const selected = new Set(versions.map(({ id, revision }) => `${revision} ${id}`));
  const thinnedNext = new Set<string>();
  const kept: { line: Buffer; isMarker: boolean }[] = [];
  for (const { record, line } of [...decodeRecords(segment)].toReversed()) {
    const identity = record && identityIn(record.json);
    if (record === undefined || identity === undefined) {
      const isMarker = record?.type === "seen";
      // Of adjacent markers, the first ends a batch and the last starts the next.
      if (isMarker && kept.at(-1)?.isMarker && kept.at(-2)?.isMarker) kept.pop();
      kept.push({ line, isMarker });
      continue;
    }
    const id = idOf(identity);
    const isSelected = selected.has(`${record.revision} ${id}`);
    const isThinned = isSelected || record.isThinned;
    // The object's next record already refuses every revision that this one would.
    if (isThinned && record.type === "changed" && thinnedNext.has(id)) continue;
    if (isThinned) thinnedNext.add(id);
    else thinnedNext.delete(id);
    kept.push({ line: isSelected ? encodeThinned(record, identity) : line, isMarker: false });
  }
  return Buffer.concat(kept.toReversed().map(({ line }) => line));
}

/** The owners show which deletion a thinned one belongs to. */
function encodeThinned(record: JournalRecord, identity: KubeObject): Buffer {
  const summary = record.type === "deleted" ? withOwners(identity, record.json) : identity;
  return encodeRecord({ ...record, isThinned: true, json: Buffer.from(JSON.stringify(summary)) });
}
