/**
 * Reads metadata from a datastore's SQLite database without opening it as a store. The connection is read-only, so
 * closing it neither checkpoints nor flushes.
 */
import { existsSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";

/**
 * Returns the format that a release must support to open the database, or undefined if the file does not exist or has
 * no copy of the data yet. The database may be in use.
 */
export function readStoredFormat(path: string): number | undefined {
  return readStored(path, (database) => {
    const clusterFormat = database.prepare("SELECT value FROM meta WHERE name = 'format'").get()?.["value"];
    const schemaFormat = database.prepare("PRAGMA user_version").get()?.["user_version"];
    return clusterFormat === undefined ? undefined : Math.max(Number(clusterFormat), Number(schemaFormat));
  });
}

export function readStored<T>(path: string, read: (database: DatabaseSync) => T): T | undefined {
  if (!existsSync(path)) return undefined;
  const database = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
  try {
    return read(database);
  } finally {
    database.close();
  }
}
