/**
 * Incrementally verifies a datastore member's data on disk, so that corruption is found while other members still have
 * a good copy. About once a day it checks all rows of the store and all closed log segments. It pauses under write
 * load. It only reports corruption and does not repair it.
 */

import type { Clock } from "#lib/base/ports.ts";
import type { ScrubStep } from "#datastore/store/scrub.ts";
import type { Store } from "#datastore/store/store.ts";
import type { ReplicaLog } from "../log/log.ts";
import { LogScrub } from "../log/log-scrub.ts";
import type { ClosedSegment } from "../log/log-segments.ts";
import type { Disk } from "../ports.ts";
import type { ReplicaState } from "../replica-state.ts";

interface ScrubberOptions {
  clock: Clock;
  disk: Disk;
  state: ReplicaState;
  log: ReplicaLog;
  onCorruptRow(error: Error): void;
  /** Called for a segment that a restart would fail to read. */
  onCorruptSegment(segment: ClosedSegment): void;
}

/** Counters since the replica started. */
export interface ScrubProgress {
  rows: number;
  segments: number;
  /** Completed passes. */
  passes: number;
  /** Corrupt rows and segments. Each pass counts them again. */
  corrupt: number;
}

/** Steps are short, because requests wait while a step runs. */
const stepIntervalMs = 50;
const limits = { rows: 15, bytes: 64 << 10 };
/** The time between the starts of two passes. */
const passIntervalMs = 86_400_000;
/** The interval after a pass found corruption. It is shorter, because the repair may have been impossible. */
const recheckIntervalMs = 3_600_000;
/** The replica counts as busy if it has applied more entries than this since the last check. */
const busyEntries = 10;
/** Under sustained load, a step still runs at this interval. */
const maxPauseMs = 10_000;

export class Scrubber {
  readonly #options: ScrubberOptions;
  readonly progress: ScrubProgress = { rows: 0, segments: 0, passes: 0, corrupt: 0 };
  /** The store's part of the pass, which precedes the log segments. Undefined once it is done. */
  #storePass: { store: Store; steps: Iterator<ScrubStep, void> } | undefined;
  /** The log segments that remain to be checked. */
  #files: LogScrub[] = [];
  #passStartedMs: number;
  #nextCheckMs: number;
  #lastStepMs: number;
  #appliedIndex = 0;
  #foundCorruption = false;

  constructor(options: ScrubberOptions) {
    this.#options = options;
    this.#passStartedMs = this.#nextCheckMs = this.#lastStepMs = options.clock.monotonicMs();
    this.#startPass(this.#passStartedMs);
  }

  tick(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + stepIntervalMs;
    const { index } = this.#options.state.store.position;
    const isBusy = index - this.#appliedIndex > busyEntries;
    this.#appliedIndex = index;
    if (isBusy && nowMs - this.#lastStepMs < maxPauseMs) return;
    this.#lastStepMs = nowMs;
    // The pass must not continue in a store that a snapshot has replaced.
    if (this.#storePass !== undefined && this.#storePass.store !== this.#options.state.store)
      this.#startPass(nowMs);
    if (this.#storePass !== undefined) this.#checkStore(this.#storePass.steps);
    else if (this.#files[0] !== undefined) this.#checkSegment(this.#files[0]);
    else if (nowMs - this.#passStartedMs >= (this.#foundCorruption ? recheckIntervalMs : passIntervalMs))
      this.#startPass(nowMs);
  }

  #startPass(nowMs: number): void {
    this.#passStartedMs = nowMs;
    this.#foundCorruption = false;
    const { store } = this.#options.state;
    this.#storePass = { store, steps: store.scrub(limits) };
  }

  #checkStore(steps: Iterator<ScrubStep, void>): void {
    const { log, disk } = this.#options;
    const step = steps.next();
    if (step.done === true) {
      this.#storePass = undefined;
      this.#files = log.closedSegments.map((segment) => new LogScrub(disk, segment));
      this.#endIfDone();
      return;
    }
    const { rows, bytes, errors } = step.value;
    // One value can exceed the limit many times.
    this.#nextCheckMs += Math.min(
      Math.max(Math.floor(bytes / limits.bytes) - 1, 0) * stepIntervalMs,
      maxPauseMs,
    );
    this.progress.rows += rows;
    this.#countCorrupt(errors.length);
    for (const error of errors) this.#options.onCorruptRow(error);
  }

  #checkSegment(file: LogScrub): void {
    const { segment } = file;
    // The segment may have been compacted in the meantime.
    const exists = this.#options.log.closedSegments.some(({ number }) => number === segment.number);
    const outcome = exists ? file.step() : "gone";
    if (outcome === "more") return;
    this.#files.shift();
    if (outcome !== "gone") this.progress.segments++;
    this.#endIfDone();
    if (outcome !== "corrupt") return;
    this.#countCorrupt(1);
    this.#options.onCorruptSegment(segment);
  }

  #countCorrupt(corrupt: number): void {
    this.progress.corrupt += corrupt;
    this.#foundCorruption ||= corrupt > 0;
  }

  #endIfDone(): void {
    if (this.#files.length === 0) this.progress.passes++;
  }
}
