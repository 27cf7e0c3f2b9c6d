/**
 * Connects a subprocess through real pipes. What Node calls a pipe is a socket, which a program cannot open as /dev/stdin,
 * /dev/stdout or /dev/stderr, which nftables 1.0.9 refuses to read, and which AppArmor profiles may deny. bash even takes
 * it for a remote login, and runs ~/.bashrc.
 */
import { closeSync } from "node:fs";
import { Socket } from "node:net";
import type { Readable, Writable } from "node:stream";

export interface Streams {
  stdin: Writable;
  stdout: Readable;
  stderr: Readable;
}

/** O_CLOEXEC */
const closeOnExec = 0o2000000;
let pipe2: ((ends: Int32Array, flags: number) => number) | undefined;

/** Passes the child's ends to `start`, and returns its result with the other ends, which the caller must close. */
export function withPipes<T>(start: (stdio: number[]) => T): Streams & { child: T } {
  const theirs: number[] = [];
  const ours: Socket[] = [];
  function connect(direction: "input" | "output"): Socket {
    const { read, write } = openPipe();
    const writable = direction === "input";
    theirs.push(writable ? read : write);
    const stream = new Socket({ fd: writable ? write : read, readable: !writable, writable });
    ours.push(stream);
    return stream;
  }
  try {
    const streams = { stdin: connect("input"), stdout: connect("output"), stderr: connect("output") };
    return { ...streams, child: start(theirs) };
  } catch (error) {
    for (const stream of ours) stream.destroy();
    throw error;
  } finally {
    for (const descriptor of theirs) closeSync(descriptor);
  }
}

function openPipe(): { read: number; write: number } {
  pipe2 ??= process
    .getBuiltinModule("node:ffi")
    .dlopen(null, { pipe2: { arguments: ["pointer", "int32"], return: "int32" } }).functions.pipe2;
  const ends = new Int32Array(2);
  // With valid arguments, the only errors are EMFILE and ENFILE.
  if (pipe2(ends, closeOnExec) !== 0)
    throw Object.assign(new Error("failed to create a pipe: too many open files"), { code: "EMFILE" });
  return { read: ends[0]!, write: ends[1]! };
}
