/**
 * Runs subprocesses. Every run has a timeout and an output limit, and uses the C locale because callers parse the
 * output.
 */
import { fork, spawn, spawnSync } from "node:child_process";
import type { ChildProcess, ForkOptions, SpawnOptions } from "node:child_process";
import { once } from "node:events";
import { basename } from "node:path";
import type { Readable, Writable } from "node:stream";
import { finished, pipeline } from "node:stream/promises";
import { describeExhaustion, hasCode, toError } from "#lib/base/errors.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { withPipes } from "./pipes.ts";
import type { Streams } from "./pipes.ts";
import { tryPosixSpawn } from "./posix-spawn.ts";
import type { Child } from "./posix-spawn.ts";

export type { ChildProcess };

/** A child with the streams for which `Stdio` has "pipe". */
type ChildWith<Stdio> = ChildProcess &
  (Stdio extends readonly ["pipe", ...unknown[]] ? { stdin: Writable } : unknown) &
  (Stdio extends readonly [unknown, "pipe", ...unknown[]] ? { stdout: Readable } : unknown) &
  (Stdio extends readonly [unknown, unknown, "pipe", ...unknown[]] ? { stderr: Readable } : unknown);

type Chunks = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

interface SyncOptions {
  input?: string | Uint8Array | undefined;
  /** Default: two minutes. May be Infinity. */
  timeoutMs?: number | undefined;
  /** The limit for stdout and stderr together. Default: 256 MiB. */
  maxOutputBytes?: number;
  cwd?: string | undefined;
  /** Added to the base environment. */
  env?: NodeJS.ProcessEnv | undefined;
  /** Default: the environment of this process, with LC_ALL=C. */
  baseEnv?: NodeJS.ProcessEnv;
  uid?: number;
  gid?: number;
}

export interface RunOptions extends Omit<SyncOptions, "input"> {
  /** If reading the chunks fails, the process is killed, so that it cannot mistake partial input for complete. */
  input?: SyncOptions["input"] | Chunks;
  signal?: AbortSignal | undefined;
  /** The signal that is sent on timeout or abort. Default: SIGKILL. */
  killSignal?: NodeJS.Signals;
  /** Called when the process has exited. After a timeout, a process in uninterruptible sleep can outlive the result. */
  onExit?: () => void;
}

export interface ProcessResult {
  /** Undefined if there is a `failure`. */
  exitCode: number | undefined;
  failure: ProcessFailure | undefined;
  stdout: string;
  stdoutBytes: Buffer;
  stderr: string;
}

/** The reason that a process has no exit code. */
export interface ProcessFailure {
  kind: "not-found" | "start" | "timeout" | "aborted" | "signal" | "input" | "output-limit";
  error: Error;
}

/** The message omits the arguments, which may hold secrets. */
export class ProcessError extends Error {
  override name = "ProcessError";
  readonly #result: ProcessResult;

  constructor(program: string, result: ProcessResult) {
    const output = result.stderr.trim();
    super(`${basename(program)} failed: ${describeExit(result)}${output && `: ${output}`}`, {
      cause: result.failure?.error,
    });
    this.#result = result;
  }

  /** An accessor, so that logging the error does not print stdout. */
  get result(): ProcessResult {
    return this.#result;
  }
}

interface Started extends Streams {
  child: Child;
}

const defaults = { timeoutMs: 120_000, maxOutputBytes: 256 * 1024 * 1024 };
const moduleStartTimeoutMs = 30_000;
const reportStart = '--import=data:text/javascript,process.send?.("started",()=>{})';

/** Returns stdout. Rejects with a ProcessError unless the exit code is 0. */
export async function run(program: string, args: readonly string[], options?: RunOptions): Promise<string> {
  return stdoutOrThrow(program, await execute(program, args, options));
}

export function runSync(program: string, args: readonly string[], options?: SyncOptions): string {
  return stdoutOrThrow(program, executeSync(program, args, options));
}

/** Like `run`, but reports failures in the result. It does not wait for a process that it had to kill. */
export function execute(
  program: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<ProcessResult> {
  const { timeoutMs = defaults.timeoutMs, maxOutputBytes = defaults.maxOutputBytes, signal } = options;
  return new Promise((resolve) => {
    const started = trySpawn(program, args, options);
    if ("kind" in started) {
      options.onExit?.();
      return resolve(toResult(started));
    }
    const { child, stdin } = started;
    const output = { stdout: [] as Buffer[], stderr: [] as Buffer[], bytes: 0 };
    const finish = (end: number | ProcessFailure): void => {
      timer?.cancel();
      closeStreams(started);
      signal?.removeEventListener("abort", onAbort);
      resolve(toResult(end, Buffer.concat(output.stdout), Buffer.concat(output.stderr)));
    };
    const kill = (failure: ProcessFailure): void => {
      child.kill(options.killSignal ?? "SIGKILL");
      child.unref();
      finish(failure);
    };
    const onAbort = (): void => kill({ kind: "aborted", error: toError(signal?.reason) });
    const timer =
      timeoutMs === Infinity ? undefined : systemClock.setTimer(timeoutMs, () => kill(timedOut(timeoutMs)));

    void endOf(started).then((end) => {
      options.onExit?.();
      finish(end);
    });
    if (child.pid === undefined) return closeStreams(started);
    for (const name of ["stdout", "stderr"] as const)
      started[name].on("data", (chunk: Buffer) => {
        output.bytes += chunk.length;
        if (output.bytes > maxOutputBytes) kill(outputLimit(maxOutputBytes));
        else output[name].push(chunk);
      });
    writeInput(stdin, options.input, kill);
    signal?.addEventListener("abort", onAbort);
  });
}

/**
 * Like `run` without a timeout, for a process that consumes a long stream. It settles only after the process has exited,
 * and rejects with the stream's own error if the stream fails.
 */
export async function feedProcess(
  program: string,
  args: readonly string[],
  input: Chunks,
  options: RunOptions = {},
): Promise<string> {
  const exited = Promise.withResolvers<void>();
  const result = await execute(program, args, {
    timeoutMs: Infinity,
    maxOutputBytes: 1 << 20,
    ...options,
    input,
    onExit: exited.resolve,
  });
  // A killed process no longer keeps the event loop alive, and one in uninterruptible sleep may never exit.
  const timer = systemClock.setTimer(defaults.timeoutMs, exited.resolve);
  await exited.promise;
  timer.cancel();
  if (result.failure?.kind === "input") throw result.failure.error;
  return stdoutOrThrow(program, result);
}

/**
 * Yields stdout as it is read, without a timeout, and then throws a ProcessError unless the exit code is 0. If the
 * consumer stops early, the process is killed and awaited.
 */
export async function* streamOutput(
  program: string,
  args: readonly string[],
  options: Pick<RunOptions, "cwd" | "env" | "baseEnv"> = {},
): AsyncGenerator<Buffer> {
  const started = trySpawn(program, args, options);
  if ("kind" in started) throw new ProcessError(program, toResult(started));
  const ended = endOf(started);
  let stderr = Buffer.of();
  started.stderr.on("data", (chunk: Buffer) => (stderr = Buffer.concat([stderr, chunk]).subarray(-4096)));
  started.stdin.destroy();
  try {
    yield* started.stdout;
    stdoutOrThrow(program, toResult(await ended, undefined, stderr));
  } finally {
    started.child.kill("SIGKILL");
    closeStreams(started);
    await ended;
  }
}

export function executeSync(
  program: string,
  args: readonly string[],
  options: SyncOptions = {},
): ProcessResult {
  const { timeoutMs = defaults.timeoutMs, maxOutputBytes = defaults.maxOutputBytes } = options;
  const { status, signal, error, stdout, stderr } = spawnSync(program, args, {
    ...spawnOptions(options),
    input: options.input,
    // Node rejects fractions, and treats 0 as no timeout.
    timeout: timeoutMs === Infinity ? undefined : Math.max(1, Math.ceil(timeoutMs)),
    killSignal: "SIGKILL",
    maxBuffer: maxOutputBytes,
  });
  if (hasCode(error, "ETIMEDOUT")) return toResult(timedOut(timeoutMs), stdout, stderr);
  if (hasCode(error, "ENOBUFS")) return toResult(outputLimit(maxOutputBytes), stdout, stderr);
  if (error && !hasCode(error, "EPIPE")) return toResult(startFailure(error));
  return toResult(status ?? signalled(signal), stdout, stderr);
}

/**
 * Starts a process whose lifetime the caller manages, such as a daemon or an interactive program. Rejects if it cannot
 * start. Afterwards, an "error" event of the child or its streams needs no listener, because "exit" tells the outcome.
 */
export async function startProcess<const Stdio extends SpawnOptions["stdio"] = ["pipe", "pipe", "pipe"]>(
  program: string,
  args: readonly string[],
  options: SpawnOptions & { stdio?: Stdio } = {},
): Promise<ChildWith<Stdio>> {
  options.signal?.throwIfAborted();
  return (await whenSpawned(program, () => spawn(program, args, options))) as ChildWith<Stdio>;
}

/** Like `startProcess`, for a module that runs in Node.js with an IPC channel. */
export async function startModule(
  module: URL | string,
  args: readonly string[] = [],
  options: Omit<ForkOptions, "execArgv"> = {},
): Promise<ChildProcess> {
  options.signal?.throwIfAborted();
  const execArgv = [...process.execArgv, reportStart];
  const child = await whenSpawned(module, () => fork(module, args, { ...options, execArgv }));
  // Node.js hangs forever if it gets a PID, but only some of its threads.
  const { promise, resolve } = Promise.withResolvers<ProcessFailure | number | undefined>();
  const timer = systemClock.setTimer(moduleStartTimeoutMs, () => resolve(timedOut(moduleStartTimeoutMs)));
  child.once("message", () => resolve(undefined));
  child.once("exit", (code, signal) => resolve(code ?? signalled(signal)));
  const end = await promise;
  timer.cancel();
  if (end === undefined) return child;
  child.kill("SIGKILL");
  options.signal?.throwIfAborted();
  throw new Error(
    `failed to start ${basename(String(module))}: ${describeExit(toResult(end))}; the host may be out of PIDs or memory`,
  );
}

async function whenSpawned(program: URL | string, start: () => ChildProcess): Promise<ChildProcess> {
  try {
    const child = start();
    // Without free descriptors, Node creates no streams.
    for (const emitter of [child, ...(child.stdio ?? [])]) emitter?.on("error", () => undefined);
    await once(child, "spawn");
    return child;
  } catch (error) {
    throw withResource(toError(error), `failed to start ${basename(String(program))}: `);
  }
}

/** Replaces a message such as "spawn nft EAGAIN". */
function withResource(cause: Error, prefix = ""): Error {
  const reason = describeExhaustion(cause);
  return reason === undefined ? cause : new Error(prefix + reason, { cause });
}

/** Describes how a process ended. An exit code is worded as in Go, "exit status 32", which Kubernetes events quote. */
export function describeExit({ exitCode, failure }: ProcessResult): string {
  return failure?.error.message ?? `exit status ${exitCode}`;
}

export function hasExitCode(error: unknown, ...codes: number[]): error is ProcessError {
  return error instanceof ProcessError && codes.some((code) => code === error.result.exitCode);
}

export function isNotInstalled(error: unknown): boolean {
  return error instanceof ProcessError && error.result.failure?.kind === "not-found";
}

function stdoutOrThrow(program: string, result: ProcessResult): string {
  if (result.exitCode !== 0) throw new ProcessError(program, result);
  return result.stdout;
}

function trySpawn(program: string, args: readonly string[], options: RunOptions): Started | ProcessFailure {
  if (options.signal?.aborted) return { kind: "aborted", error: toError(options.signal.reason) };
  try {
    return withPipes((stdio) => {
      const all = { ...spawnOptions(options), stdio };
      return tryPosixSpawn(program, args, all) ?? spawn(program, args, all);
    });
  } catch (error) {
    // Node emits some start errors and throws others, such as ENOTDIR and E2BIG.
    return startFailure(toError(error));
  }
}

/** Resolves when the process has exited and its output has been read or closed. */
async function endOf({ child, stdout, stderr }: Started): Promise<number | ProcessFailure> {
  const drained = Promise.allSettled([finished(stdout), finished(stderr)]);
  const end = await new Promise<number | ProcessFailure>((resolve) => {
    child.on("error", (error) => resolve(startFailure(error)));
    child.on("exit", (code, signal) => resolve(code ?? signalled(signal)));
  });
  await drained;
  return end;
}

/** The process's own children, such as mount.nfs, may hold the pipes open after it has exited. */
function closeStreams({ stdin, stdout, stderr }: Streams): void {
  for (const stream of [stdin, stdout, stderr]) stream.destroy();
}

function spawnOptions({ cwd, uid, gid, env, baseEnv = { ...process.env, LC_ALL: "C" } }: RunOptions) {
  return { cwd, uid, gid, env: { ...baseEnv, ...env } };
}

function writeInput(
  stdin: Streams["stdin"],
  input: RunOptions["input"],
  kill: (failure: ProcessFailure) => void,
): void {
  // A process that fails early closes the pipe. Its exit code explains more than EPIPE does.
  const ignore = (): void => undefined;
  stdin.on("error", ignore);
  async function* guarded(chunks: Chunks): AsyncIterable<Uint8Array> {
    try {
      yield* chunks;
    } catch (error) {
      kill({ kind: "input", error: toError(error) });
    }
  }
  if (input === undefined) stdin.destroy();
  else if (typeof input === "string" || input instanceof Uint8Array) stdin.end(input);
  else pipeline(guarded(input), stdin).catch(ignore);
}

function toResult(
  end: number | ProcessFailure,
  stdoutBytes: Buffer = Buffer.of(),
  stderr: Buffer = Buffer.of(),
): ProcessResult {
  const [exitCode, failure] = typeof end === "number" ? [end] : [undefined, end];
  return { exitCode, failure, stdoutBytes, stdout: stdoutBytes.toString(), stderr: stderr.toString() };
}

function startFailure(error: Error): ProcessFailure {
  if (!hasCode(error, "ENOENT")) return { kind: "start", error: withResource(error) };
  return { kind: "not-found", error: new Error("executable file not found in $PATH") };
}

function timedOut(timeoutMs: number): ProcessFailure {
  return { kind: "timeout", error: new Error(`timed out after ${timeoutMs / 1000} s`) };
}

function outputLimit(bytes: number): ProcessFailure {
  return { kind: "output-limit", error: new Error(`output exceeds ${bytes} bytes`) };
}

function signalled(signal: NodeJS.Signals | null): ProcessFailure {
  return { kind: "signal", error: new Error(`terminated by ${signal}`) };
}
