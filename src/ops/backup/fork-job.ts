/**
 * Runs a backup in a child process, so that its buffers and libraries do not stay in the node's memory, and a hung
 * network file system blocks none of the node's threads. Credentials are sent over IPC, not as arguments.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { startModule } from "#lib/host/subprocess.ts";
import type { BackupJob, BackupResult } from "./take.ts";

type JobMessage = BackupResult | { error: string } | { progress: string };
type Report = (progress: string) => void;

export interface ForkOptions {
  /** The entry point for jobs that involve volume data. It is injected, because volumes belong to an add-on. */
  volumeProcess: URL;
  signal: AbortSignal;
  report: Report;
}

const cleanupGraceMs = 5_000;

/** Rejects as soon as `signal` aborts. The child then has a grace period to remove its partial output. */
export async function forkBackupJob(
  job: BackupJob,
  { volumeProcess, signal, report }: ForkOptions,
): Promise<BackupResult> {
  signal.throwIfAborted();
  const entry = job.volumes === undefined ? new URL("./backup-process.ts", import.meta.url) : volumeProcess;
  const child = await startModule(entry, [], {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  return new Promise((resolve, reject) => {
    const cancel = (): void => {
      reject(signal.reason);
      if (child.connected) child.disconnect();
      child.unref();
      setTimeout(() => child.kill("SIGKILL"), cleanupGraceMs).unref();
    };
    if (signal.aborted) return cancel();
    signal.addEventListener("abort", cancel);
    child.once("close", () => signal.removeEventListener("abort", cancel));
    child.on("message", (message: JobMessage) => {
      if ("progress" in message) report(message.progress);
      else if ("error" in message) reject(new Error(message.error));
      else resolve(message);
    });
    child.once("close", (code, exitSignal) =>
      reject(new Error(`the backup process exited with ${exitSignal ?? `status ${code}`}`)),
    );
    child.send(job);
  });
}

/** The child's side of `forkBackupJob`. It aborts the job if the parent disconnects or dies. */
export function serveBackupJob(
  take: (job: BackupJob, signal: AbortSignal, report: Report) => Promise<BackupResult>,
): void {
  const cancellation = new AbortController();
  for (const event of ["disconnect", "SIGINT", "SIGTERM", "SIGHUP"])
    process.once(event, () => cancellation.abort(new Error("the backup process was interrupted")));
  const reply = (outcome: JobMessage): void => void process.send?.(outcome, () => process.exit());
  // Without a callback, a closed channel would cause an uncaught error.
  const report: Report = (progress) => void process.send?.({ progress }, () => undefined);
  process.once("message", (job: BackupJob) => {
    take(job, cancellation.signal, report).then(reply, (error: unknown) =>
      reply({ error: errorMessage(error) }),
    );
  });
}
