/**
 * Stores the last valid `undo-history` setting on the node: how long object changes are kept for `trivet undelete` and
 * `trivet rollback`. Deleting or mistyping the setting therefore loses no history.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";

/** Returns undefined if the node has never recorded history. */
export async function readLastSetting(directory: string): Promise<string | undefined> {
  const text = await readFile(join(directory, "retention"), "utf8").catch(ignoreErrorCodes("ENOENT"));
  return clusterSettings.undoHistory.type.parse(text ?? "");
}

export async function writeLastSetting(directory: string, text: string): Promise<void> {
  await writeFileAtomic(join(directory, "retention"), text);
}
