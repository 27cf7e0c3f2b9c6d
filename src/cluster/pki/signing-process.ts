/**
 * Manages the child process that signs X.509 certificates (`signing.ts`), which keeps a large library out of the node's
 * memory. The process starts with the first job and exits after an idle timeout.
 */
import { startModule } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { StatusReason } from "#lib/base/errors.ts";
import type * as signing from "./signing.ts";

type Jobs = typeof signing;

export interface Job {
  id: number;
  name: keyof Jobs;
  parameters: readonly unknown[];
}

export type Outcome = { id: number } & ({ value: unknown } | { reason: StatusReason; message: string });

const idleTimeoutMs = 10_000;

let running: Promise<ChildProcess> | undefined;
let idleTimer: NodeJS.Timeout | undefined;
let lastId = 0;
const pending = new Map<number, { resolve: (value: unknown) => void; reject: (error: Error) => void }>();

/** Returns a proxy that calls a function of `signing.ts` in the child process. Arguments and results are copied. */
export function inSigningProcess<Name extends keyof Jobs>(name: Name): Jobs[Name] {
  return (async (...parameters: unknown[]) => {
    clearTimeout(idleTimer);
    const child = await (running ??= start());
    // Keep the parent process alive only while a job is pending.
    child.ref();
    child.channel?.ref();
    return new Promise((resolve, reject) => {
      const id = ++lastId;
      pending.set(id, { resolve, reject });
      child.send({ id, name, parameters } satisfies Job);
    });
  }) as Jobs[Name];
}

async function start(): Promise<ChildProcess> {
  const child = await startModule(new URL("./signing-worker.ts", import.meta.url), [], {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  }).catch((error: unknown) => {
    running = undefined;
    throw error;
  });
  child.on("message", (outcome: Outcome) => {
    // The last message can arrive after the exit.
    const job = pending.get(outcome.id);
    if (job === undefined) return;
    pending.delete(outcome.id);
    if ("value" in outcome) job.resolve(outcome.value);
    else job.reject(new StatusError(outcome.reason, outcome.message));
    if (pending.size === 0) scheduleIdleExit(child);
  });
  child.once("exit", onExit);
  return child;
}

function onExit(): void {
  running = undefined;
  clearTimeout(idleTimer);
  for (const { reject } of pending.values())
    reject(new StatusError("InternalError", "the certificate signing process exited unexpectedly"));
  pending.clear();
}

function scheduleIdleExit(child: ChildProcess): void {
  child.unref();
  child.channel?.unref();
  idleTimer = setTimeout(() => {
    running = undefined;
    child.off("exit", onExit);
    if (child.connected) child.disconnect();
  }, idleTimeoutMs).unref();
}
