/**
 * Runs restic on one repository, with only the features of restic 0.12. A restic snapshot holds one volume as a single
 * file, and is tagged with the name of its backup.
 */
import * as v from "valibot";
import { retry } from "#lib/async/wait.ts";
import { parseJson, tryParseJson } from "#lib/base/validate.ts";
import { describeExit, feedProcess, ProcessError, streamOutput } from "#lib/host/subprocess.ts";
import { snapshotIdSchema } from "../plan/manifest.ts";
import type { SavedData } from "../plan/manifest.ts";

export interface ResticCommand {
  binary: string;
  flags: string[];
  /** The complete environment. */
  env: NodeJS.ProcessEnv;
  cwd?: string;
  /** Names the repository in errors. */
  location: string;
  /** Throws if no more data may be written. */
  checkSpace?: () => void;
  report: (progress: string) => void;
  signal: AbortSignal | undefined;
}

export class RepositoryLockedError extends Error {
  override name = "RepositoryLockedError";
}

const summarySchema = v.object({ snapshot_id: snapshotIdSchema, data_added: v.number() });
const snapshotsSchema = v.array(v.object({ id: snapshotIdSchema, tags: v.nullish(v.array(v.string())) }));

/** restic considers a lock stale if its process on this host is gone, or if it was not refreshed for 30 minutes. */
const lockWait = { timeoutMs: 35 * 60_000, intervalMs: { initialMs: 100, maxMs: 30_000 } };
const spaceCheckBytes = 16 << 20;

export class Repository {
  readonly #command: ResticCommand;

  constructor(command: ResticCommand) {
    this.#command = command;
  }

  async initialize(): Promise<void> {
    await this.#run(["init"]);
  }

  /** Waits until an exclusive lock is released or has become stale. Rejects if the repository cannot be opened. */
  async waitUntilWritable(): Promise<void> {
    const { report, signal } = this.#command;
    let isLocked = false;
    const probe = async (): Promise<void> => {
      if (isLocked) {
        report("waiting for another process to unlock the restic repository");
        await this.#run(["unlock"]);
      }
      await this.#run(["cat", "config"]);
    };
    await retry(probe, {
      ...lockWait,
      signal,
      retryOn: (error) => (isLocked = error instanceof RepositoryLockedError),
    });
  }

  /** Creates no snapshot if `data` throws. */
  async save(backup: string, file: string, data: AsyncIterable<Uint8Array>): Promise<SavedData> {
    const { checkSpace } = this.#command;
    let dataBytes = 0;
    let nextCheckBytes = 0;
    async function* counted(): AsyncIterable<Uint8Array> {
      for await (const chunk of data) {
        if (dataBytes >= nextCheckBytes) {
          checkSpace?.();
          nextCheckBytes += spaceCheckBytes;
        }
        dataBytes += chunk.length;
        yield chunk;
      }
    }
    const flags = [
      "--json",
      "--force",
      "--host=trivet",
      `--tag=${backup}`,
      "--stdin",
      `--stdin-filename=${file}`,
    ];
    // restic 0.12 prints its progress despite --quiet: by default for every chunk, and possibly after the summary.
    const output = await this.#run(["backup", ...flags], counted(), { RESTIC_PROGRESS_FPS: "0.01" });
    const line = output.split("\n").findLast((each) => each.includes('"message_type":"summary"'));
    const summary = parseJson(summarySchema, line ?? "", "restic's summary");
    return { snapshot: summary.snapshot_id, file, dataBytes, addedBytes: summary.data_added };
  }

  /** Throws unless the data is authentic and complete. Takes no lock, so it also works on read-only storage. */
  async *load({ snapshot, file, dataBytes }: SavedData): AsyncIterable<Uint8Array> {
    const { env: baseEnv, cwd, location } = this.#command;
    let readBytes = 0;
    try {
      for await (const chunk of streamOutput(
        "setpriv",
        this.#argv(["dump", "--no-lock", snapshot, `/${file}`]),
        { baseEnv, cwd },
      )) {
        readBytes += chunk.length;
        yield chunk;
      }
    } catch (error) {
      throw this.#explain(error, `the restic repository ${location} is corrupt or unreadable`);
    }
    if (readBytes !== dataBytes)
      throw new Error(`the restic repository ${location} returned ${readBytes} of ${dataBytes} bytes`);
  }

  async snapshots(): Promise<{ id: string; tags: string[] }[]> {
    const output = await this.#run(["snapshots", "--no-lock", "--json", "--host=trivet"]);
    return parseJson(snapshotsSchema, output, "restic's snapshot list").map(({ id, tags }) => ({
      id,
      tags: tags ?? [],
    }));
  }

  /** Forgets the snapshots, and deletes all unreferenced data. Rejects if a live process has a lock. */
  async prune(snapshots: readonly string[]): Promise<void> {
    await this.#run(["unlock"]);
    await this.#run(snapshots.length === 0 ? ["prune"] : ["forget", "--prune", ...snapshots]);
  }

  async #run(
    args: string[],
    input: AsyncIterable<Uint8Array> | [] = [],
    env?: NodeJS.ProcessEnv,
  ): Promise<string> {
    const { env: baseEnv, cwd, signal, location } = this.#command;
    try {
      return await feedProcess("setpriv", this.#argv(args), input, {
        baseEnv,
        env,
        cwd,
        signal,
        maxOutputBytes: 256 << 20,
      });
    } catch (error) {
      signal?.throwIfAborted();
      throw this.#explain(error, `"restic ${args[0]}" failed in ${location}`);
    }
  }

  /** restic must die with this process, or it would store the truncated input as a snapshot. */
  #argv(args: string[]): string[] {
    const { binary, flags } = this.#command;
    return ["--pdeathsig=KILL", binary, "--quiet", "--no-cache", ...flags, ...args];
  }

  #explain(cause: unknown, summary: string): unknown {
    if (!(cause instanceof ProcessError)) return cause;
    const { stderr } = cause.result;
    if (stderr.includes("unsupported repository version")) {
      const { binary, location } = this.#command;
      return new Error(
        `${binary} is too old for the restic repository ${location}: copy a current restic, at least 0.14, to /usr/local/bin`,
        { cause },
      );
    }
    const message = `${summary}: ${errorLineOf(stderr) ?? describeExit(cause.result)}`;
    // Before 0.17, restic has one exit code for all errors.
    return new (stderr.includes("repository is already locked") ? RepositoryLockedError : Error)(message, {
      cause,
    });
  }
}

/** Picks the cause from restic's output, which can also have retries, advice and a stack trace. */
function errorLineOf(stderr: string): string | undefined {
  const lines = stderr
    .split("\n")
    .flatMap((line) => (tryParseJson(v.object({ message: v.string() }), line)?.message ?? line).split("\n"))
    .filter((line) => line.trim() !== "");
  const line =
    lines.find((each) => each.startsWith("Fatal: ")) ??
    lines.find((each) => !each.includes("retrying")) ??
    lines[0];
  return line?.replace("Fatal: ", "").replaceAll(/\p{Cc}+/gu, " ");
}
