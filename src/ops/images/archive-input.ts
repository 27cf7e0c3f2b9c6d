/** Makes an image archive readable more than once, as an import requires, even if it arrives through a pipe. */
import { randomUUID } from "node:crypto";
import { createReadStream, statSync } from "node:fs";
import { open, unlink, writeFile } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { dirname, join } from "node:path";
import { requireContainerdSocket } from "./images.ts";

export interface ArchiveInput extends AsyncDisposable {
  /** Valid only in this process, and until the input is disposed of. */
  path: string;
  /** The input's name in messages. */
  title: string;
}

/** `file` is a path, or "-" for standard input. */
export async function openArchive(dataDir: string, file: string): Promise<ArchiveInput> {
  const isStdin = file === "-" || file === "/dev/stdin";
  if (!isStdin && !statSync(file, { throwIfNoEntry: false })?.isFIFO())
    return { path: file, title: file, [Symbol.asyncDispose]: () => Promise.resolve() };
  if (isStdin && process.stdin.isTTY)
    throw new Error('specify an archive, or pipe one in: "docker save IMAGE | trivet images import -"');
  if (isStdin) return copyArchive(dataDir, "standard input", () => process.stdin);
  return copyArchive(dataDir, file, () => createReadStream(file));
}

export async function copyArchive(
  dataDir: string,
  title: string,
  read: () => AsyncIterable<Uint8Array>,
): Promise<ArchiveInput> {
  // /tmp may be in memory.
  const copy = await openUnlinkedFile(dirname(requireContainerdSocket(dataDir)));
  try {
    await writeFile(copy, read());
    if ((await copy.stat()).size === 0)
      throw new Error(`${title} is empty: check the command that writes the archive`);
  } catch (error) {
    await copy.close();
    throw error;
  }
  return { path: `/proc/self/fd/${copy.fd}`, title, [Symbol.asyncDispose]: () => copy.close() };
}

/** Creates a file without a name, so that a killed command leaves nothing behind. */
export async function openUnlinkedFile(directory: string): Promise<FileHandle> {
  const path = join(directory, `import-${randomUUID()}`);
  const file = await open(path, "wx+", 0o600);
  await unlink(path);
  return file;
}
