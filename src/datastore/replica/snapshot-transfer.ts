/**
 * Transfers Raft snapshots between datastore members (replicas). The sender opens a consistent view of its store, and
 * the receiver pulls one chunk at a time. So neither side buffers more than a chunk, a slow receiver does not slow the
 * sender, and a lost connection costs only one chunk. The receiver passes the snapshot to Raft only when it is
 * complete.
 */

import { assert } from "#lib/base/assert.ts";
import { hasReason } from "#lib/base/errors.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import type { NodeId, Snapshot } from "#datastore/raft/types.ts";
import { ByteReader, ByteWriter } from "#datastore/store/bytes.ts";
import type { SnapshotWriter } from "#datastore/store/snapshot.ts";
import { SnapshotReader } from "#datastore/store/snapshot.ts";
import type { StateDirectory } from "#datastore/store/state-directory.ts";
import type { Store } from "#datastore/store/store.ts";
import { isOutOfSpace } from "#datastore/store/tables.ts";
import type { PeerRpc } from "./peers/peer-rpc.ts";
import { formatMemberId } from "./member-id.ts";
import { parseConfState } from "./cluster-state.ts";

const reuseMs = 10_000;
const idleTimeoutMs = 30_000;
const stallTimeoutMs = 10_000;
const startTimeoutMs = 2000;
/** A transfer whose sender has been silent for this long gives way to another offer. */
const yieldTimeoutMs = 2000;
const maxOpen = 4;
/**
 * How long a receiver retries one chunk. Must be less than `idleTimeoutMs`, after which the sender closes the snapshot.
 */
const resumeTimeoutMs = 20_000;
const retryMs = 250;
/** The sender offers the next snapshot within this time, if the receiver still needs one. */
const reofferMs = stallTimeoutMs + 5000;

interface Outgoing {
  snapshot: Snapshot;
  reader: SnapshotReader;
  openedMs: number;
  usedMs: number;
  receivers: Set<NodeId>;
}

/** Serves this replica's open snapshots to other members. */
export class SnapshotSender {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #chunkBytes: number;
  readonly #open = new Map<string, Outgoing>();
  /** When each receiver last requested a chunk. If `begun` is false, when the wait for its first request started. */
  readonly #lastRequests = new Map<NodeId, { atMs: number; begun: boolean }>();

  constructor(clock: Clock, random: Random, chunkBytes: number) {
    this.#clock = clock;
    this.#chunkBytes = chunkBytes;
    this.#random = random;
  }

  /** Takes a snapshot of the store, if that is possible now. A recent snapshot is shared among receivers. */
  take(store: Store): Snapshot | undefined {
    const now = this.#clock.monotonicMs();
    const recent = [...this.#open.values()].at(-1);
    // Raft rejects a snapshot whose configuration does not include the receiver.
    const sameMembers = recent?.reader.getMeta("confState") === store.getMeta("confState");
    if (recent !== undefined && sameMembers && now - recent.openedMs < reuseMs) return recent.snapshot;
    if (this.#open.size >= maxOpen && !this.#evictOldest(now)) return undefined;
    if (!store.tryCommit()) return undefined;
    const reader = new SnapshotReader(store);
    const confState = reader.getMeta("confState");
    if (confState === undefined) {
      reader.close();
      return undefined;
    }
    const { index, term } = reader.position;
    const token = Buffer.from(this.#random.bytes(12)).toString("hex");
    const snapshot = { metadata: { index, term, confState: parseConfState(confState) }, token };
    this.#open.set(token, { snapshot, reader, openedMs: now, usedMs: now, receivers: new Set() });
    return snapshot;
  }

  /** Closes the least recently used snapshot, unless a receiver is still fetching it. Returns whether it closed one. */
  #evictOldest(now: number): boolean {
    const [oldest] = [...this.#open].toSorted(([, a], [, b]) => a.usedMs - b.usedMs);
    if (oldest === undefined || now - oldest[1].usedMs < startTimeoutMs) return false;
    oldest[1].reader.close();
    return this.#open.delete(oldest[0]);
  }

  /** Handles a chunk request. The response has the cursor of the next chunk (0 after the last), then the data. */
  chunk(receiver: NodeId, body: Uint8Array): Uint8Array {
    this.#lastRequests.set(receiver, { atMs: this.#clock.monotonicMs(), begun: true });
    const from = new ByteReader(body);
    const outgoing = this.#open.get(from.text());
    if (outgoing === undefined) throw new Error("the snapshot is no longer available");
    outgoing.usedMs = this.#clock.monotonicMs();
    outgoing.receivers.add(receiver);
    const { bytes, next } = outgoing.reader.chunk(from.integer(), this.#chunkBytes);
    return new ByteWriter(bytes.length + 16)
      .integer(next ?? 0)
      .bytes(bytes)
      .finish();
  }

  /** Closes a snapshot unless another receiver uses it. While one is open, this replica's WAL cannot be truncated. */
  release(receiver: NodeId, token: string): void {
    const outgoing = this.#open.get(token);
    outgoing?.receivers.delete(receiver);
    if (outgoing?.receivers.size !== 0) return;
    outgoing.reader.close();
    this.#open.delete(token);
  }

  /** Whether the member has requested an open snapshot that reaches beyond its log. */
  isServing(receiver: NodeId, matchIndex: number): boolean {
    return this.#open
      .values()
      .some(({ receivers, snapshot }) => receivers.has(receiver) && snapshot.metadata.index > matchIndex);
  }

  /** Whether the receiver has stopped requesting chunks. The first call for a receiver only starts the timer. */
  isIdle(receiver: NodeId): boolean {
    const now = this.#clock.monotonicMs();
    const lastRequest = this.#lastRequests.get(receiver);
    // A receiver that has not started has probably missed the snapshot message, so it times out sooner.
    if (
      lastRequest !== undefined &&
      now - lastRequest.atMs < (lastRequest.begun ? stallTimeoutMs : startTimeoutMs)
    )
      return false;
    if (lastRequest === undefined) this.#lastRequests.set(receiver, { atMs: now, begun: false });
    else this.#lastRequests.delete(receiver);
    return lastRequest !== undefined;
  }

  /** Closes idle snapshots. */
  tick(): void {
    const now = this.#clock.monotonicMs();
    for (const [token, { reader, usedMs }] of this.#open) {
      if (now - usedMs < idleTimeoutMs) continue;
      reader.close();
      this.#open.delete(token);
    }
  }

  close(): void {
    for (const { reader } of this.#open.values()) reader.close();
    this.#open.clear();
  }
}

/** The snapshot that is ready to be claimed, or the reason why there is none. */
type FetchOutcome = Snapshot | "failed" | "no space" | "superseded";

interface Transfer {
  snapshot: Snapshot;
  writer: SnapshotWriter;
  /** When the pending chunk was requested. Infinity while the transfer waits only for the local disk. */
  requestedMs: number;
}

/** Fetches snapshots from other members, one at a time. */
export class SnapshotReceiver {
  readonly #clock: Clock;
  readonly #rpc: PeerRpc;
  readonly #state: StateDirectory;
  readonly #logger: Logger;
  /** The transfer in progress. A superseded transfer sees the change when its pending response arrives. */
  #current: Transfer | undefined;
  /** A flushed snapshot that is waiting for `claim`. Invariant: never set at the same time as `#current`. */
  #complete: Transfer | undefined;
  /** The last snapshot that did not fit on the disk. */
  #unstored: { index: number; atMs: number } | undefined;

  constructor(clock: Clock, rpc: PeerRpc, state: StateDirectory, logger: Logger) {
    this.#clock = clock;
    this.#rpc = rpc;
    this.#state = state;
    this.#logger = logger;
  }

  /** Whether only a full disk keeps a replica that has applied this index from getting the snapshot that it needs. */
  lacksSpace(appliedIndex: number): boolean {
    if (this.#unstored === undefined || appliedIndex >= this.#unstored.index) return false;
    return this.#current !== undefined || this.#clock.monotonicMs() - this.#unstored.atMs < reofferMs;
  }

  /**
   * Fetches a snapshot, unless an earlier one is complete or making progress. A leader repeats its offer after a pause
   * or an election, and a large transfer that started again each time would never end.
   */
  async fetch(from: NodeId, snapshot: Snapshot): Promise<FetchOutcome> {
    if (this.#complete !== undefined) return this.#complete.snapshot;
    const { token } = snapshot;
    const silentMs = this.#clock.monotonicMs() - (this.#current?.requestedMs ?? -Infinity);
    if (this.#current?.snapshot.token === token || silentMs < yieldTimeoutMs) return "superseded";
    this.#drop();
    let writer: SnapshotWriter;
    try {
      writer = this.#state.receive();
    } catch (error) {
      return this.#onFailure(snapshot, error);
    }
    const transfer: Transfer = { snapshot, writer, requestedMs: Infinity };
    this.#current = transfer;
    this.#logger.info("receiving database snapshot", {
      from: formatMemberId(from),
      index: snapshot.metadata.index,
    });
    try {
      for (let cursor: number | undefined = 0; cursor !== undefined;) {
        const request: Uint8Array = new ByteWriter().text(token).integer(cursor).finish();
        transfer.requestedMs = this.#clock.monotonicMs();
        const response = new ByteReader(await this.#fetchChunk(transfer, from, request));
        if (this.#current !== transfer) return "superseded";
        transfer.requestedMs = Infinity;
        const next = response.integer();
        transfer.writer.add(response.bytes());
        await transfer.writer.flushIfDue();
        if (this.#current !== transfer) return "superseded";
        cursor = next === 0 ? undefined : next;
      }
      // After a crash right after the install, this marker shows that the store is legitimately ahead of the log.
      transfer.writer.setMeta("received", String(transfer.writer.position.index));
      // Do everything that needs disk space now, while the old store still exists.
      await transfer.writer.flush();
      if (this.#current !== transfer) return "superseded";
      this.#current = undefined;
      this.#complete = transfer;
      return snapshot;
    } catch (error) {
      if (this.#current !== transfer) return "superseded";
      this.#drop();
      return this.#onFailure(snapshot, error);
    }
  }

  /** Returns the completed snapshot with this token. The caller takes ownership. */
  claim(token: string): SnapshotWriter | undefined {
    if (this.#complete?.snapshot.token !== token) return undefined;
    assert(this.#current === undefined, "no transfer may be in progress while a snapshot is claimed");
    const { writer } = this.#complete;
    this.#complete = undefined;
    return writer;
  }

  /** Discards a snapshot that the replica no longer needs, because it has caught up from the log. */
  dropUpTo(appliedIndex: number): void {
    const transfer = this.#current ?? this.#complete;
    if (transfer !== undefined && transfer.snapshot.metadata.index <= appliedIndex) this.#drop();
  }

  close(): void {
    this.#drop();
  }

  /** Fetches one chunk. Retries after a lost connection, but not if the sender no longer has the snapshot. */
  async #fetchChunk(transfer: object, from: NodeId, request: Uint8Array): Promise<Uint8Array> {
    const deadlineMs = this.#clock.monotonicMs() + resumeTimeoutMs;
    for (;;) {
      try {
        return await this.#rpc.call(from, "chunk", request, 5000);
      } catch (error) {
        const isSnapshotGone = hasReason(error, "InternalError");
        if (isSnapshotGone || this.#current !== transfer || this.#clock.monotonicMs() >= deadlineMs)
          throw error;
      }
      // Without a connection the call fails immediately, so wait for a reconnect.
      await new Promise<void>((resolve) => {
        this.#clock.setTimer(retryMs, resolve);
      });
    }
  }

  #onFailure({ metadata }: Snapshot, error: unknown): FetchOutcome {
    if (!isOutOfSpace(error)) {
      this.#logger.warn("failed to receive database snapshot", { error: String(error) });
      return "failed";
    }
    this.#logger.error(
      "failed to receive database snapshot: the disk is full; free up space in the data directory",
    );
    this.#unstored = { index: metadata.index, atMs: this.#clock.monotonicMs() };
    return "no space";
  }

  #drop(): void {
    this.#current?.writer.discard();
    this.#complete?.writer.discard();
    this.#current = undefined;
    this.#complete = undefined;
  }
}
