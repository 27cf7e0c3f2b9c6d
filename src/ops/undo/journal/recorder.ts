/**
 * Watches the datastore and writes the undo journal, the node's log of object changes for `trivet undelete` and `trivet
 * rollback`. Datastore writes never wait for the recorder, and its failures do not affect the node. After any failure
 * it resumes from the end of its files, using the few minutes of history that the datastore keeps.
 */
import { dirname } from "node:path";
import type { Backend, Watch, WatchEvent } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { clusterSettings, retentionMs } from "#kube/contracts/cluster-settings.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { Point } from "../plan/timeline.ts";
import type { UndoReach } from "./contents.ts";
import { readLastSetting, writeLastSetting } from "./last-setting.ts";
import { encodeRecord, encodeMarker, parseObject } from "./record.ts";
import { journalDirectory, Segments } from "./segments.ts";
import { toJournalChange } from "./event-filter.ts";

const settingsKey = `/registry/configmaps/${settingsNamespace}/${settingsName}`;
const flushDelayMs = 1000;
const flushThresholdBytes = 256 << 10;
const maxPendingBytes = 32 << 20;
const retryMs = 2000;
const catchUpTimeoutMs = 20_000;
/** Each restore or recovery skips this many revisions. */
const skippedRevisions = 1_000_000_000;

export interface RecorderOptions {
  backend: Backend;
  directory: string;
  clock: Clock;
  logger: Logger;
  /** Replaces both size limits of the journal. */
  maxBytes?: number;
}

export class Recorder {
  readonly #options: RecorderOptions;
  readonly #segments: Segments;
  /** Serializes all file operations. It never rejects. */
  #queue = Promise.resolve();
  #watch: Watch | undefined;
  /** Schedules the next flush while the watch is running, and the next restart otherwise. */
  #timer: Timer | undefined;
  #pending: Buffer[] = [];
  #pendingBytes = 0;
  #position: Point = { revision: 0, timeMs: 0 };
  #setting: string | undefined;
  #retentionMs = 0;
  #error: Error | undefined;
  #closed = false;
  readonly #waiters = new Set<() => void>();

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#segments = new Segments(options.directory, options.maxBytes);
    this.#restart();
  }

  /** Resolves when every write that was acknowledged before the call is in the journal. Rejects if that fails. */
  async catchUp(): Promise<void> {
    const revision = await this.#options.backend.readRevision();
    if (this.#error !== undefined) this.#restart();
    await new Promise<void>((resolve, reject) => {
      const timer = this.#options.clock.setTimer(catchUpTimeoutMs, () => {
        this.#waiters.delete(check);
        reject(new StatusError("Timeout", "this node's undo history lags behind: try again"));
      });
      const check = (): void => {
        const isCaughtUp = this.#watch !== undefined && this.#position.revision >= revision;
        if (!isCaughtUp && !this.#closed && (this.#error === undefined || isExpired(this.#error))) return;
        this.#waiters.delete(check);
        timer.cancel();
        resolve();
      };
      this.#waiters.add(check);
      void this.#queue.then(check);
    });
    await this.#flush();
    if (this.#error !== undefined)
      throw new StatusError(
        "ServiceUnavailable",
        `failed to write this node's undo history: ${this.#error.message}`,
      );
  }

  /** Returns undefined while the history is off, or has not been opened. */
  reach(): UndoReach | undefined {
    return this.#segments.reach();
  }

  async close(): Promise<void> {
    this.#closed = true;
    // Do not wait for a pending restart, which may be blocked on a lost quorum. It writes nothing after the close.
    if (this.#watch !== undefined) await this.#flush();
    this.#stop();
    for (const check of this.#waiters) check();
  }

  #restart(): void {
    void this.#enqueue(() => this.#resume());
  }

  async #resume(): Promise<void> {
    const { backend, clock, directory } = this.#options;
    if (this.#closed) return;
    this.#stop();
    const { kvs, revision: newest } = await backend.range({ key: settingsKey });
    const { compactRevision } = await backend.status();
    if (this.#closed) return;
    const last = await readLastSetting(directory);
    this.#setting = settingIn(kvs[0]?.value, last);
    this.#retentionMs = retentionMs(this.#setting);
    let end = await this.#segments.open();
    if (this.#retentionMs === 0) {
      await this.#segments.clear();
      end = undefined;
    } else if (end !== undefined && isReverted(end.revision, newest, compactRevision)) {
      const { archivePath } = await import("#cluster/recovery/restore.ts");
      await this.#segments.moveTo(journalDirectory(archivePath(dirname(directory), clock.nowMs())));
      end = undefined;
    }
    // An external etcd does not report how far another client has compacted it.
    const isCompactedExternally = isExpired(this.#error) && compactRevision <= this.#position.revision;
    // Do not backfill changes from the time when the history was off.
    const oldest =
      isCompactedExternally || this.#retentionMs === 0
        ? newest
        : Math.max(compactRevision, last === "off" ? (kvs[0]?.modRevision ?? 0) : 0);
    this.#position = { revision: Math.max(end?.revision ?? 0, oldest), timeMs: end?.timeMs ?? 0 };
    if (this.#retentionMs > 0 && this.#position.revision !== end?.revision) {
      const now = { revision: this.#position.revision, timeMs: clock.nowMs() };
      await this.#segments.append(end ? [encodeMarker("gap", now)] : [], now, now.timeMs, this.#retentionMs);
    }
    if (this.#setting !== last) await writeLastSetting(directory, this.#setting);
    if (!this.#closed) this.#startWatch(newest);
  }

  #startWatch(newest: number): void {
    this.#stop();
    this.#error = undefined;
    let isCancelled = false;
    // Use the same range as the API server's watch, so that the replica sends each event only once for both.
    const watch = this.#options.backend.watch(
      { key: "\0", end: "\0", fromRevision: this.#position.revision + 1 },
      {
        onEvents: (events, revision) => {
          if (!isCancelled) this.#onEvents(events, revision, newest);
        },
        onEnd: (error) => {
          if (isCancelled) return;
          void this.#flush().then(() => this.#fail(error ?? new Error("the datastore closed the watch")));
        },
      },
    );
    this.#watch = {
      cancel() {
        isCancelled = true;
        watch.cancel();
      },
    };
  }

  /** Events up to `pastRevision` happened before the watch began. */
  #onEvents(events: readonly WatchEvent[], revision: number, pastRevision: number): void {
    const { clock } = this.#options;
    const nowMs = clock.nowMs();
    const bytesBefore = this.#pendingBytes;
    let { timeMs } = this.#position;
    for (const event of events) {
      const { key, value, modRevision } = event.kv;
      const isPast = modRevision <= pastRevision;
      if (!isPast && key === settingsKey && settingIn(value, this.#setting) !== this.#setting) {
        void this.#flush();
        this.#restart();
        this.#watch?.cancel();
        return;
      }
      timeMs = isPast ? Math.min(Math.max(timeMs, writtenAtMs(value)), nowMs) : nowMs;
      const change = this.#retentionMs === 0 ? undefined : toJournalChange(event);
      if (change === undefined) continue;
      const line = encodeRecord({ ...change, revision: modRevision, timeMs: timeMs || nowMs });
      this.#pending.push(line);
      this.#pendingBytes += line.length;
      this.#position = { revision: modRevision, timeMs };
    }
    this.#position = { revision, timeMs };
    if (bytesBefore > maxPendingBytes) this.#fail(new Error("the disk is too slow"));
    else if (bytesBefore < flushThresholdBytes && this.#pendingBytes >= flushThresholdBytes)
      void this.#flush();
    else if (this.#pendingBytes > 0 || this.#segments.hasExpired(nowMs, this.#retentionMs))
      this.#timer ??= clock.setTimer(flushDelayMs, () => void this.#flush());
    for (const check of this.#waiters) check();
  }

  #flush(): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#watch === undefined || this.#retentionMs === 0) return;
      const nowMs = this.#options.clock.nowMs();
      const end = { revision: this.#position.revision, timeMs: this.#position.timeMs || nowMs };
      await this.#segments.append(this.#takePending(), end, nowMs, this.#retentionMs);
    });
  }

  #takePending(): Buffer[] {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#pendingBytes = 0;
    return this.#pending.splice(0);
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    return (this.#queue = this.#queue.then(work).catch((error: Error) => this.#fail(error)));
  }

  #fail(error: Error): void {
    const { clock, logger } = this.#options;
    this.#stop();
    if (this.#closed) return;
    if (this.#error === undefined)
      logger.warn("failed to record undo history; will retry", { error: error.message });
    this.#error = error;
    this.#timer = clock.setTimer(isExpired(error) ? 0 : retryMs, () => this.#restart());
    for (const check of this.#waiters) check();
  }

  #stop(): void {
    this.#watch?.cancel();
    this.#watch = undefined;
    this.#takePending();
  }
}

/**
 * Reports whether a restore has reverted the datastore to before `revision`. etcd's revision then goes back. Trivet's
 * jumps ahead, as after a recovery, and its history starts at the revision of the backup plus the jump.
 */
function isReverted(revision: number, newest: number, compactRevision: number): boolean {
  const jumps = Math.round((newest - revision) / skippedRevisions);
  return newest < revision || (jumps > 0 && compactRevision - jumps * skippedRevisions < revision);
}

/** If the value is missing or invalid, the default must not delete history that the last valid value kept. */
function settingIn(configMap: Uint8Array | undefined, last = "off"): string {
  const data = (configMap && parseObject(configMap))?.["data"] as Record<string, string> | undefined;
  const { undoHistory } = clusterSettings;
  const isLonger = retentionMs(last) > retentionMs(undoHistory.default);
  return valueIn(data, isLonger ? { ...undoHistory, default: last } : undoHistory);
}

function isExpired(error: Error | undefined): boolean {
  return error instanceof StatusError && error.reason === "Expired";
}

/**
 * Estimates when a value was written, or returns 0. Watch events have no timestamp, but managedFields do, and
 * heartbeats keep the estimate accurate to within seconds.
 */
function writtenAtMs(value: Uint8Array): number {
  const managers = parseObject(value)?.metadata.managedFields;
  return Array.isArray(managers)
    ? Math.max(0, ...managers.map((each) => Date.parse(each?.time ?? "") || 0))
    : 0;
}
