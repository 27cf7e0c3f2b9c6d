/**
 * Streams the logs of a changing set of containers into one buffer for the dashboard's Logs tab, and resumes after
 * restarts and broken connections.
 */
import { useEffect, useMemo, useState } from "preact/hooks";
import { errorMessage } from "#lib/base/errors.ts";
import { server, stream, withQuery } from "../api/connection.ts";
import { builtInPath } from "../api/kinds.ts";
import { sleep } from "../state.ts";
import type { LogLine } from "./log-buffer.ts";
import { LogBuffer, maxLogLines } from "./log-buffer.ts";

export interface LogSource {
  /** Has the form "pod/container". */
  name: string;
  namespace: string;
  pod: string;
  container: string;
  /** Changes whenever the container starts or terminates. */
  run: string;
  isRunning: boolean;
}

export const tailLines = 1_000;
const renderDelayMs = 100;
const retryMs = 2_000;

export function logPath({ namespace, pod, container }: LogSource, previous: boolean): string {
  return withQuery(builtInPath("v1", "pods", namespace, pod, "log"), {
    container,
    previous,
    timestamps: true,
  });
}

export function useLogLines(sources: readonly LogSource[], previous: boolean) {
  const [state, setState] = useState({ lines: [] as LogLine[], hasDropped: false, failures: [] as string[] });
  const follower = useMemo(() => new LogFollower(previous, setState), [previous]);
  useEffect(() => () => follower.close(), [follower]);
  useEffect(() => follower.follow(sources), [follower, JSON.stringify(sources)]);
  return state;
}

class LogFollower {
  readonly #previous: boolean;
  readonly #onUpdate: (state: { lines: LogLine[]; hasDropped: boolean; failures: string[] }) => void;
  readonly #buffer = new LogBuffer();
  readonly #streams = new Map<string, AbortController>();
  readonly #failures = new Map<string, string>();
  #timer: number | undefined;

  constructor(
    previous: boolean,
    onUpdate: (state: { lines: LogLine[]; hasDropped: boolean; failures: string[] }) => void,
  ) {
    this.#previous = previous;
    this.#onUpdate = onUpdate;
  }

  follow(sources: readonly LogSource[]): void {
    const desired = new Map(sources.map((source) => [`${source.name} ${source.run}`, source]));
    for (const [key, controller] of this.#streams) {
      if (desired.has(key)) continue;
      controller.abort();
      this.#streams.delete(key);
      this.#failures.delete(key);
    }
    for (const [key, source] of desired) {
      if (this.#streams.has(key)) continue;
      this.#streams.set(key, new AbortController());
      void this.#read(key, source, this.#streams.get(key)!.signal);
    }
    this.#scheduleUpdate();
  }

  close(): void {
    this.follow([]);
    clearTimeout(this.#timer);
  }

  async #read(key: string, source: LogSource, signal: AbortSignal): Promise<void> {
    const follow = source.isRunning && !this.#previous;
    while (!signal.aborted) {
      const sinceTime = this.#buffer.lastTimeOf(source.name)?.replace(/\.\d+/, "");
      const append = this.#buffer.reader(source.name);
      // A resumed stream must fill the gap, as far as the buffer can hold it.
      const tail = sinceTime === undefined ? tailLines : maxLogLines + 1;
      const root = server.value;
      try {
        await stream(
          withQuery(logPath(source, this.#previous), { follow, tailLines: tail, sinceTime }),
          { signal },
          (text) => {
            this.#failures.delete(key);
            append(text);
            this.#scheduleUpdate();
          },
        );
        // A failover ends the stream early.
        if (server.value !== root) continue;
        if (!follow) append(undefined);
      } catch (error) {
        this.#failures.set(key, `${source.name}: ${errorMessage(error)}`);
      }
      if (signal.aborted) return;
      this.#scheduleUpdate();
      if (!follow) return;
      await sleep(retryMs, signal);
    }
  }

  #scheduleUpdate(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#onUpdate({
        lines: this.#buffer.lines(),
        hasDropped: this.#buffer.hasDropped,
        failures: [...this.#failures.values()],
      });
    }, renderDelayMs);
  }
}
