/** Flushes files and directories to disk, so that they survive a power failure. */
import { closeSync, fsyncSync, openSync } from "node:fs";
import { open } from "node:fs/promises";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { noDescriptorCodes, withDescriptorReserve } from "./descriptors.ts";

/** Flushes a file's content or a directory's entries. */
export async function flushPath(path: string | Buffer): Promise<void> {
  await using file = await open(path, "r").catch(ignoreErrorCodes(...noDescriptorCodes));
  if (file === undefined) flushPathSync(path);
  else await file.sync();
}

export function flushPathSync(path: string | Buffer): void {
  withDescriptorReserve(() => {
    const descriptor = openSync(path, "r");
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  });
}

/** Joins paths as bytes, because a file name need not be valid UTF-8. */
export function childPath(directory: Buffer, name: Buffer): Buffer {
  return Buffer.concat([directory, Buffer.from("/"), name]);
}
