/**
 * `image-process.ts SOURCE [TARGET [SNAPSHOT]]` prints how many bytes of a disk image have been written, and copies those
 * to TARGET. If the image is changing, it reads them from the device SNAPSHOT. cp(1) cannot replace this: it reads all of a
 * preallocated file, and the volume may be frozen during the copy.
 */
import { dlopen, getInt32 } from "node:ffi";
import { constants, fstatSync, fsyncSync, ftruncateSync, openSync, readSync, writeSync } from "node:fs";
import { getSystemErrorName } from "node:util";
import { errorMessage } from "#lib/base/errors.ts";
import { alignedBuffer, alignment } from "#lib/host/direct-io.ts";

const { functions: libc } = dlopen(null, {
  lseek: { arguments: ["int32", "int64", "int32"], return: "int64" },
  posix_fadvise: { arguments: ["int32", "int64", "int64", "int32"], return: "int32" },
  __errno_location: { arguments: [], return: "pointer" },
});
const errnoAddress = libc.__errno_location();

/** SEEK_DATA and SEEK_HOLE */
const next = { data: 3, hole: 4 };
/** POSIX_FADV_RANDOM. Preallocated space counts as data once readahead has cached it. */
const noReadahead = 1;
const buffer = alignedBuffer(4 << 20);
const zeros = Buffer.alloc(buffer.length);

function main(sourcePath = "", targetPath?: string, snapshotPath?: string): void {
  const source = openSync(sourcePath, "r");
  // udev may have cached blocks of a snapshot's device before its point in time.
  const content = snapshotPath === undefined ? source : openSync(snapshotPath, constants.O_DIRECT);
  // A backlog of unwritten data would stall the flushes of a running database.
  const targetFlags = constants.O_RDWR | (snapshotPath === undefined ? 0 : constants.O_DSYNC);
  const target = targetPath === undefined ? undefined : openSync(targetPath, targetFlags);
  libc.posix_fadvise(source, 0n, 0n, noReadahead);
  const isDevice = target !== undefined && fstatSync(target).isBlockDevice();
  if (target !== undefined && !isDevice) ftruncateSync(target, fstatSync(source).size);
  let dataBytes = 0;
  for (let start = seek(source, 0, next.data); start !== undefined;) {
    const end = seek(source, start, next.hole) ?? start;
    if (target !== undefined) copyRange(content, target, start, end);
    dataBytes += end - start;
    start = seek(source, end, next.data);
  }
  if (isDevice) fsyncSync(target);
  console.log(String(dataBytes));
}

/** Returns undefined at the end of the file. */
function seek(descriptor: number, offset: number, whence: number): number | undefined {
  const found = libc.lseek(descriptor, BigInt(offset), whence);
  if (found >= 0) return Number(found);
  const code = getSystemErrorName(-getInt32(errnoAddress));
  if (code === "ENXIO") return undefined;
  throw new Error(`lseek: ${code}`);
}

function copyRange(source: number, target: number, start: number, end: number): void {
  for (let offset = start - (start % alignment); offset < end;) {
    const remaining = Math.ceil((end - offset) / alignment) * alignment;
    const length = readSync(source, buffer, 0, Math.min(buffer.length, remaining), offset);
    if (length === 0) throw new Error("unexpected end of file");
    const isZero = buffer.compare(zeros, 0, length, 0, length) === 0;
    offset += isZero ? length : writeSync(target, buffer, 0, length, offset);
  }
}

if (import.meta.main) {
  try {
    main(...process.argv.slice(2));
  } catch (error) {
    console.error(`failed to read or copy image: ${errorMessage(error)}`);
    process.exitCode = 1;
  }
}
