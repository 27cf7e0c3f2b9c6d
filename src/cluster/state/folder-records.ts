/** What a node remembers about its image and manifest folders. A lost record only causes work to be repeated. */
import { join } from "node:path";
import * as v from "valibot";
import { equalJson } from "#lib/base/json.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import type { Schema } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";

/** The versions of one object that nodes have applied from their manifest folders. */
export interface VersionHistory {
  /** Counts the changes of version, so that the later of two histories is known. */
  revision: number;
  /** The current version is last. */
  digests: string[];
}

export interface FolderRecords {
  /** The names of the images of each imported archive, by the archive's fingerprint. */
  archives: Record<string, string[]>;
  /** The digest of this node's copy of each object, as of the last time that it was handled. */
  objects: Record<string, string>;
  /** The latest history that this node has seen of each object. */
  histories: Record<string, VersionHistory>;
  /** What is wrong with each file, by path. */
  problems: Record<string, string>;
}

const schemas: { [Name in keyof FolderRecords]: Schema<FolderRecords[Name]> } = {
  archives: v.record(v.string(), v.array(v.string())),
  objects: v.record(v.string(), v.string()),
  histories: v.record(v.string(), v.object({ revision: v.number(), digests: v.array(v.string()) })),
  problems: v.record(v.string(), v.string()),
};

export function readFolderRecord<Name extends keyof FolderRecords>(
  dataDir: string,
  name: Name,
): FolderRecords[Name] {
  return tryParseJson(schemas[name], readIfExists(pathOf(dataDir, name)) ?? "") ?? {};
}

export function writeFolderRecord<Name extends keyof FolderRecords>(
  dataDir: string,
  name: Name,
  record: FolderRecords[Name],
): void {
  if (!equalJson(readFolderRecord(dataDir, name), record))
    writeFileAtomicSync(pathOf(dataDir, name), JSON.stringify(record));
}

function pathOf(dataDir: string, name: string): string {
  return join(dataDir, "folders", `${name}.json`);
}
