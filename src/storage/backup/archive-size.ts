/** Measures how large a new volume must be to hold the files of a tar archive. */
import { once } from "node:events";
import { extract } from "tar-stream";
import { bytesPerFile } from "#storage/local/plan/placement.ts";

const blockBytes = 4096;
/** Allows for a file's entry in its directory. */
const entryBytes = 128;

/** Passes the archive on. Calls `onSize` at its end, unless only GNU tar can read it: that must not fail a backup. */
export async function* withVolumeSize(
  archive: AsyncIterable<Uint8Array>,
  onSize: (minVolumeBytes: number) => void,
): AsyncIterable<Uint8Array> {
  let [files, allocatedBytes, isReadable] = [0, 0, true];
  const entries = extract()
    .on("error", () => (isReadable = false))
    .on("entry", ({ type, size }, content, next) => {
      // tar-stream reports an undecodable size as null, and never ends a directory that has a size.
      if (!Number.isSafeInteger(size) || (type === "directory" && size > 0))
        return next(new Error("invalid size"));
      if (type !== "link") files++;
      // The size of a sparse file excludes its holes.
      const blocks = type === "directory" ? 1 : Math.ceil(size / blockBytes);
      allocatedBytes += entryBytes + blocks * blockBytes;
      content.on("end", next).resume();
    });
  const waitFor = (event: string) => Promise.allSettled([once(entries, event)]);
  for await (const chunk of archive) {
    if (isReadable && !entries.write(chunk)) await waitFor("drain");
    yield chunk;
  }
  entries.end(null);
  if (isReadable) await waitFor("finish");
  if (isReadable) onSize(Math.max(allocatedBytes, files * bytesPerFile));
}

/**
 * For an archive whose size was not recorded. Measuring reads all of it, so that waits until a transfer into a volume
 * of `sizeBytes` has failed.
 */
export async function transferUnmeasured<T>(
  transfer: (sizeBytes: number) => Promise<T>,
  load: () => AsyncIterable<Uint8Array>,
  sizeBytes: number,
): Promise<T> {
  try {
    return await transfer(sizeBytes);
  } catch (error) {
    let neededBytes = 0;
    for await (const _ of withVolumeSize(load(), (bytes) => (neededBytes = bytes)));
    if (neededBytes <= sizeBytes) throw error;
    return transfer(neededBytes);
  }
}
