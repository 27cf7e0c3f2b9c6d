/** Reads the values that a restore of a datastore backup would produce, without leaving a file behind. */
import { prefixEnd } from "#lib/backend/key-range.ts";
import { assert } from "#lib/base/assert.ts";
import type { ForkOptions } from "#datastore/store/fork.ts";
import { forkStore } from "#datastore/store/fork.ts";
import { SnapshotWriter } from "#datastore/store/snapshot.ts";
import { Store } from "#datastore/store/store.ts";
import type { BackupHeader } from "./backup-file.ts";
import { asInvalidBackup, readBackup } from "./backup-file.ts";

/** Throws BadRequest if the backup is invalid, or its history does not include `at`. */
export async function readBackupValues(
  source: AsyncIterable<Uint8Array>,
  prefixes: readonly string[],
  at?: ForkOptions["at"],
): Promise<{ header: BackupHeader; secrets: unknown; values: Map<string, Uint8Array> }> {
  let header: BackupHeader | undefined;
  let secrets: unknown;
  // A time is resolved with all recent changes, as in the restore itself.
  const isWanted = (key: string, revision: number): boolean =>
    prefixes.some((each) => key.startsWith(each)) ||
    (at !== undefined && "timeMs" in at && revision > (header?.compactRevision ?? 0));
  const writer = new SnapshotWriter("");
  try {
    for await (const record of readBackup(source)) {
      if (record.type === "header") header = record.header;
      if (record.type === "secrets") secrets = record.secrets;
      if (record.type === "chunk") writer.add(record.chunk, isWanted);
    }
    assert(header !== undefined, "a valid backup must have a header");
    if (at !== undefined) forkStore(writer.database, { at, takenMs: header.timeMs, metadata: () => ({}) });
    const store = new Store(":memory:", { database: writer.database, isNew: true });
    const kvs = prefixes.flatMap((key) => store.read({ key, end: prefixEnd(key) }).kvs);
    return { header, secrets, values: new Map(kvs.map(({ key, value }) => [key, value])) };
  } catch (error) {
    throw asInvalidBackup(error);
  } finally {
    writer.close();
  }
}
