/**
 * Watches a node's image and manifest folders, and handles their files in a short-lived process. It polls, because
 * inotify misses a folder that is mounted or replaced later, and does not say when a file is complete.
 */
import { once } from "node:events";
import { writeFolderRecord } from "#cluster/state/folder-records.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { startModule } from "#lib/host/subprocess.ts";
import { scanFolder, withholdOpenFiles } from "./scan.ts";

export interface FolderOptions {
  dataDir: string;
  imageDir: string | undefined;
  manifestDir: string | undefined;
  clock: Clock;
  logger: Logger;
}

/** The files that have stopped changing, each with its stamp. */
export interface FolderJob {
  dataDir: string;
  archives: Record<string, string>;
  manifests: Record<string, string>;
}

export interface FileProblem {
  path: string;
  message: string;
  /** Set if only a change of the file can resolve the problem. */
  isFinal?: boolean;
}

/** A file is complete once it has not changed for this long, and is not open for writing. */
const scanIntervalMs = 2000;
/** Another node may have recreated a deleted object from an older copy, which no file here reveals. */
const resyncMs = 15 * 60_000;
const retryBackoff = { initialMs: 2000, maxMs: 300_000 };

export function watchFolders({ dataDir, imageDir, manifestDir, clock, logger }: FolderOptions): {
  close(): Promise<void>;
} {
  const stop = new AbortController();
  let previous = new Map<string, string>();
  let job: FolderJob = { dataDir, archives: {}, manifests: {} };
  let unreadable: FileProblem[] = [];
  let isFirstJob = true;
  let reported: Record<string, string> = {};

  const onFailure = (error: unknown): void =>
    logger.debug("will retry the folders", { error: errorMessage(error) });
  const worker = new Reconciler({ clock, backoff: retryBackoff, resyncMs, onFailure }, async () => {
    const found = await runJob(job, stop.signal).catch((error: unknown): FileProblem[] =>
      [imageDir, manifestDir].flatMap((path) => (path ? { path, message: errorMessage(error) } : [])),
    );
    if (stop.signal.aborted) return;
    const problems: Record<string, string> = {};
    for (const { path, message } of [...unreadable, ...found]) problems[path] ??= message;
    for (const [path, error] of Object.entries(problems))
      if (reported[path] !== error) logger.warn("failed to import or apply a file", { path, error });
    reported = problems;
    writeFolderRecord(dataDir, "problems", problems);
    if (found.some(({ isFinal }) => !isFinal)) throw new Error("some files have failed");
  });

  const scanner = new Reconciler(
    { name: "scanning the folders", clock, logger, resyncMs: scanIntervalMs },
    async () => {
      const [images, manifests] = [await scanFolder(imageDir), await scanFolder(manifestDir)];
      const stamps = new Map([...images.files, ...manifests.files]);
      const handled = { ...job.archives, ...job.manifests };
      for (const listing of [images, manifests])
        await withholdOpenFiles(
          listing,
          (path, stamp) => previous.get(path) === stamp && handled[path] !== stamp,
        );
      const settledIn = (files: Map<string, string>): Record<string, string> =>
        Object.fromEntries([...files].filter(([path, stamp]) => previous.get(path) === stamp));
      const next = { dataDir, archives: settledIn(images.files), manifests: settledIn(manifests.files) };
      const problems = [...images.problems, ...manifests.problems].map(([path, message]) => ({
        path,
        message,
      }));
      const settledCount = Object.keys({ ...next.archives, ...next.manifests }).length;
      // While a file is written, only another file's change is worth a process.
      const isDue =
        settledCount === images.files.size + manifests.files.size
          ? isFirstJob || !equalJson([next, problems], [job, unreadable])
          : hasNewFile(next.archives, job.archives) || hasNewFile(next.manifests, job.manifests);
      previous = stamps;
      if (!isDue) return;
      [job, unreadable, isFirstJob] = [next, problems, false];
      worker.resetBackoff();
      void worker.runNow();
    },
  );
  scanner.trigger();

  return {
    async close() {
      stop.abort();
      // A scan is not awaited, because the folder's file system may hang.
      void scanner.close();
      await worker.close();
    },
  };
}

function hasNewFile(files: Record<string, string>, before: Record<string, string>): boolean {
  return Object.entries(files).some(([path, stamp]) => before[path] !== stamp);
}

async function runJob(job: FolderJob, signal: AbortSignal): Promise<FileProblem[]> {
  if (Object.keys({ ...job.archives, ...job.manifests }).length === 0) return [];
  const child = await startModule(new URL("./folder-process.ts", import.meta.url), [], { signal });
  let problems: FileProblem[] | undefined;
  child.once("message", (message: FileProblem[]) => (problems = message));
  child.send(job);
  await once(child, "close");
  if (problems !== undefined) return problems;
  throw new Error(
    `failed to handle the files: the process exited with ${child.signalCode ?? child.exitCode}`,
  );
}
