/**
 * Stores the marks of the volumes in the trash, as ID.trash in the storage directory. A volume's own files do not
 * change, so a mark can be removed on a full disk.
 */
import { readFile, readdir, stat } from "node:fs/promises";
import { basename, join } from "node:path";
import * as v from "valibot";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { removeDurably, writeFileAtomic } from "#lib/host/files.ts";
import { isVolumeId } from "../plan/calls.ts";

const markSchema = v.object({
  /** Increases with each deletion. Unlike a timestamp, it orders deletions even if the clock is set back. */
  sequence: v.number(),
  /** The time until expiry, when the mark was written. */
  remainingMs: v.number(),
  /** The space that purging the volume frees on its file system or in its volume group. */
  usedBytes: v.number(),
  volumeGroup: v.exactOptional(v.string()),
  /** The result of `stampOf` at the deletion. The mark is void once it differs. */
  stamp: v.string(),
});
export type TrashMark = v.InferOutput<typeof markSchema>;

const suffix = ".trash";

export class TrashMarks {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async ids(): Promise<string[]> {
    const names = (await readdir(this.#directory).catch(ignoreErrorCodes("ENOENT"))) ?? [];
    return names.flatMap((name) => (name.endsWith(suffix) ? basename(name, suffix) : [])).filter(isVolumeId);
  }

  async read(id: string): Promise<TrashMark> {
    return parseJson(markSchema, await readFile(this.#pathOf(id), "utf8"), "trash mark");
  }

  write(id: string, mark: TrashMark): Promise<void> {
    return writeFileAtomic(this.#pathOf(id), `${JSON.stringify(mark)}\n`);
  }

  remove(id: string): void {
    removeDurably(this.#pathOf(id));
  }

  /** Returns the modification time of the volume's directory, which changes when the volume is opened. */
  async stampOf(id: string): Promise<string> {
    return String((await stat(join(this.#directory, id), { bigint: true })).mtimeNs);
  }

  #pathOf(id: string): string {
    return join(this.#directory, id + suffix);
  }
}
