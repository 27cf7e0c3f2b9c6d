/**
 * Starts a process with posix_spawn. Node forks instead, which copies the page tables while the event loop waits, and
 * then makes the parent fault on each page that it writes.
 */
import { EventEmitter } from "node:events";
import { constants } from "node:os";
import { isMainThread } from "node:worker_threads";
import { findExecutableIn } from "./paths.ts";

interface SpawnOptions {
  env: NodeJS.ProcessEnv;
  /** The descriptors that become stdin, stdout and stderr. */
  stdio: readonly number[];
  cwd?: string | undefined;
  uid?: number | undefined;
  gid?: number | undefined;
}

/** The part of Node's ChildProcess that is implemented. It emits "exit" with the code and the signal. */
export interface Child extends EventEmitter {
  readonly pid?: number | undefined;
  kill(signal: NodeJS.Signals): void;
  unref(): void;
}

/** POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK */
const resetSignals = 0x04 | 0x08;
/** WNOHANG */
const noHang = 1;
const signalSetBytes = 128;
/** More than any libc needs for a posix_spawnattr_t or a posix_spawn_file_actions_t. */
const structBytes = 512;

const running = new Set<SpawnedChild>();
let loaded: ReturnType<typeof load> | undefined;

/** Returns undefined if it has started nothing. The caller then uses Node's `spawn`, which also explains a failure. */
export function tryPosixSpawn(
  program: string,
  args: readonly string[],
  { env, stdio, cwd, uid, gid }: SpawnOptions,
): Child | undefined {
  // Only the main thread receives SIGCHLD.
  if (!isMainThread || (cwd ?? uid ?? gid) !== undefined) return undefined;
  // posix_spawnp would search this process's PATH instead of the child's.
  const path = program.includes("/") ? program : findExecutableIn(env["PATH"]?.split(":") ?? [], program);
  if (path === undefined) return undefined;
  const argv = [program, ...args];
  const variables = Object.entries(env).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${value}`,
  );
  if ([...argv, ...variables].some((text) => text.includes("\0"))) return undefined;

  const { libc, attributes } = (loaded ??= load());
  const actions = Buffer.alloc(structBytes);
  const pid = new Int32Array(1);
  libc.posix_spawn_file_actions_init(actions);
  const hasStarted =
    stdio.every(
      (descriptor, target) => libc.posix_spawn_file_actions_adddup2(actions, descriptor, target) === 0,
    ) && libc.posix_spawn(pid, path, actions, attributes, stringArray(argv), stringArray(variables)) === 0;
  libc.posix_spawn_file_actions_destroy(actions);
  return hasStarted ? new SpawnedChild(pid[0]!) : undefined;
}

class SpawnedChild extends EventEmitter implements Child {
  readonly pid: number;
  /** Keeps the event loop alive, which a signal listener does not. */
  readonly #timer = setInterval(() => this.reap(), 60_000);

  constructor(pid: number) {
    super();
    this.pid = pid;
    running.add(this);
  }

  kill(signal: NodeJS.Signals): void {
    // The PID of a reaped process may have been reused.
    if (running.has(this)) loaded!.libc.kill(this.pid, constants.signals[signal]);
  }

  unref(): void {
    this.#timer.unref();
  }

  reap(): void {
    const status = new Int32Array(1);
    if (loaded!.libc.waitpid(this.pid, status, noHang) !== this.pid) return;
    running.delete(this);
    clearInterval(this.#timer);
    const signal = status[0]! & 0x7f;
    const name = Object.entries(constants.signals).find(([, number]) => number === signal)?.[0];
    if (signal === 0) this.emit("exit", status[0]! >> 8, null);
    else this.emit("exit", null, name ?? `signal ${signal}`);
  }
}

/** Returns a null-terminated array of 64-bit pointers, followed by the strings that they point to. */
function stringArray(texts: readonly string[]): Buffer {
  let offset = 8 * (texts.length + 1);
  const buffer = Buffer.from(new ArrayBuffer(offset + Buffer.byteLength(texts.join("\0")) + 1));
  const address = process.getBuiltinModule("node:ffi").getRawPointer(buffer);
  for (const [index, text] of texts.entries()) {
    buffer.writeBigUInt64LE(address + BigInt(offset), 8 * index);
    offset += buffer.write(text, offset) + 1;
  }
  return buffer;
}

function load() {
  const { functions: libc } = process.getBuiltinModule("node:ffi").dlopen(null, {
    posix_spawn: {
      arguments: ["pointer", "string", "pointer", "pointer", "pointer", "pointer"],
      return: "int32",
    },
    posix_spawn_file_actions_init: { arguments: ["pointer"], return: "int32" },
    posix_spawn_file_actions_adddup2: { arguments: ["pointer", "int32", "int32"], return: "int32" },
    posix_spawn_file_actions_destroy: { arguments: ["pointer"], return: "int32" },
    posix_spawnattr_init: { arguments: ["pointer"], return: "int32" },
    posix_spawnattr_setflags: { arguments: ["pointer", "int16"], return: "int32" },
    posix_spawnattr_setsigdefault: { arguments: ["pointer", "pointer"], return: "int32" },
    posix_spawnattr_setsigmask: { arguments: ["pointer", "pointer"], return: "int32" },
    waitpid: { arguments: ["int32", "pointer", "int32"], return: "int32" },
    kill: { arguments: ["int32", "int32"], return: "int32" },
  });
  // Node ignores SIGPIPE, which a child would inherit.
  const attributes = Buffer.alloc(structBytes);
  libc.posix_spawnattr_init(attributes);
  libc.posix_spawnattr_setsigdefault(attributes, Buffer.alloc(signalSetBytes, 0xff));
  libc.posix_spawnattr_setsigmask(attributes, Buffer.alloc(signalSetBytes));
  libc.posix_spawnattr_setflags(attributes, resetSignals);
  // The signals of several children can merge into one.
  process.on("SIGCHLD", () => running.forEach((child) => child.reap()));
  return { libc, attributes };
}
