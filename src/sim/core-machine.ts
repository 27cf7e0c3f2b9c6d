/**
 * A host in the deterministic simulation test of the Raft algorithm alone (the "core"). Its disk writes take time, and
 * a crash can lose or tear them. In place of the datastore, its state machine is a running hash of the applied entries.
 */

import { assert } from "#lib/base/assert.ts";
import { Raft } from "#datastore/raft/raft.ts";
import { MemoryLog } from "#datastore/raft/testing/memory-log.ts";
import { ProposalDroppedError } from "#datastore/raft/types.ts";
import type {
  ConfState,
  Entry,
  Message,
  NodeId,
  RaftOptions,
  Snapshot,
  Work,
  Write,
} from "#datastore/raft/types.ts";
import type { SeededRandom } from "./seeded-random.ts";
import type { SimulatedTime } from "./simulated-time.ts";

/** The application's state after the entry at `index`. */
export interface CoreState {
  index: number;
  term: number;
  /** A hash of all entries and configurations up to `index`. */
  hash: number;
  confState: ConfState;
}

/** A deliberately injected bug, which shows that the simulation would detect it. */
export interface DeliberateFault {
  /** Writes are reported as durable before the flush, so a crash loses them. */
  acknowledgesBeforeFlush?: boolean;
  /** The vote is not written. */
  forgetsVotes?: boolean;
  patch?(node: Raft): void;
  /** Called at each start, before the disk is read. */
  patchDisk?(machine: CoreMachine): void;
}

export interface CoreMachineEvents {
  send(message: Message, snapshotState: CoreState | undefined): void;
  /** Called when entries are appended to the log, before they are durable. */
  onEntries(machine: CoreMachine, entries: readonly Entry[]): void;
  onApplied(machine: CoreMachine, entry: Entry): void;
  onRead(machine: CoreMachine, context: string, index: number): void;
  onStep(machine: CoreMachine): void;
  trace(line: string): void;
}

const tickMs = 50;

export class CoreMachine {
  readonly id: NodeId;
  disk: MemoryLog;
  node: Raft | undefined;
  state: CoreState;
  /** The state that survives a crash. As with SQLite, the state is not flushed after every entry. */
  checkpoint: CoreState;
  isPaused = false;
  /** The current flush latency. */
  flushMs = 2;
  /** The contents of received snapshots by token, for writing them to disk. */
  #receivedStates = new Map<string, CoreState>();
  #pending: Write[] = [];
  #isFlushing = false;
  /** Incremented at each crash, to cancel the work that the previous process scheduled. */
  #incarnation = 0;
  #deferred: (() => void)[] = [];
  /** With `acknowledgesBeforeFlush`, the disk contents that a crash reverts to. */
  #flushedDisk: MemoryLog | undefined;
  readonly #time: SimulatedTime;
  readonly #random: SeededRandom;
  readonly #events: CoreMachineEvents;
  readonly #fault: DeliberateFault;

  constructor(
    id: NodeId,
    initial: CoreState,
    options: { time: SimulatedTime; random: SeededRandom; events: CoreMachineEvents; fault: DeliberateFault },
  ) {
    this.id = id;
    this.state = initial;
    this.checkpoint = initial;
    this.#time = options.time;
    this.#random = options.random;
    this.#events = options.events;
    this.#fault = options.fault;
    this.disk = new MemoryLog(initial);
  }

  get isRunning(): boolean {
    return this.node !== undefined;
  }

  start(): void {
    assert(this.node === undefined, "the machine must not be running");
    this.#fault.patchDisk?.(this);
    this.state = this.checkpoint;
    const { hardState } = this.disk;
    // A torn write can lose entries that its commit index refers to.
    this.disk.hardState = { ...hardState, commit: Math.min(hardState.commit, this.disk.lastIndex) };
    this.node = new Raft(this.#raftOptions());
    this.#fault.patch?.(this.node);
    this.#scheduleTick();
  }

  /** Simulates a power loss. A random prefix of the unflushed writes reaches the disk. */
  crash(): void {
    if (this.node === undefined) return;
    this.node = undefined;
    this.#incarnation++;
    this.#deferred = [];
    this.isPaused = false;
    this.#isFlushing = false;
    const survivors = this.#pending.slice(0, this.#random.integer(this.#pending.length + 1));
    this.#pending = [];
    for (const [position, work] of survivors.entries()) {
      const isTorn = position === survivors.length - 1 && this.#random.chance(0.5);
      const { entries } = work;
      this.#write(
        isTorn ? { ...work, entries: entries.slice(0, this.#random.integer(entries.length + 1)) } : work,
      );
    }
    if (this.#flushedDisk !== undefined) this.disk = this.#flushedDisk;
    this.#flushedDisk = undefined;
    this.#receivedStates.clear();
  }

  /** Defers all events on this machine until `resume`. */
  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const action of deferred) this.#run(action);
  }

  receive(message: Message, snapshotState: CoreState | undefined): void {
    this.#run(() => {
      if (message.snapshot !== undefined && snapshotState !== undefined) {
        this.#receivedStates.set(message.snapshot.token, snapshotState);
      }
      this.node?.receive(message);
    });
  }

  /** Runs an action on the Raft node. Dropped proposals are ignored, because clients must tolerate them. */
  withNode(action: (node: Raft) => void): void {
    this.#run(() => {
      try {
        if (this.node !== undefined) action(this.node);
      } catch (error) {
        if (!(error instanceof ProposalDroppedError)) throw error;
      }
    });
  }

  /** Checkpoints the current state, and compacts the log up to it except for the last `keepEntries` entries. */
  compact(keepEntries: number): void {
    if (this.node === undefined || this.state.index <= this.checkpoint.index) return;
    this.checkpoint = this.state;
    const upTo = Math.min(this.checkpoint.index - keepEntries, this.disk.lastIndex);
    if (upTo >= this.disk.firstIndex) this.disk.compact(upTo);
  }

  /** Returns true if the entry is durable on this disk, in the log or in a snapshot. */
  holdsDurably(index: number, term: number): boolean {
    return (this.#flushedDisk ?? this.disk).holds(index, term);
  }

  /** Snapshots the current state. A snapshot is sometimes unavailable. */
  #takeSnapshot(): Snapshot | undefined {
    if (this.#random.chance(0.3)) return undefined;
    if (this.state.index > this.checkpoint.index) this.checkpoint = this.state;
    const { index, term, hash, confState } = this.checkpoint;
    return { metadata: { index, term, confState }, token: `${index}/${hash}` };
  }

  #raftOptions(): RaftOptions {
    const { index: appliedIndex, confState } = this.checkpoint;
    return {
      id: this.id,
      electionTicks: 10,
      heartbeatTicks: 1,
      limits: { batchBytes: 300, backlogBytes: 20_000, windowAppends: 8, windowBytes: 2000 },
      storedLog: this.disk,
      recovered: { hardState: this.disk.hardState, appliedIndex, confState },
      takeSnapshot: () => this.#takeSnapshot(),
      randomInteger: (bound) => this.#random.integer(bound),
      trace: (line) => this.#events.trace(line),
    };
  }

  /** Runs an action and then performs the resulting work. If the machine is paused, this happens when it resumes. */
  #run(action: () => void): void {
    if (this.node === undefined) return;
    if (this.isPaused) {
      this.#deferred.push(action);
      return;
    }
    action();
    this.#drain();
  }

  #runLater(delayMs: number, action: () => void): void {
    const incarnation = this.#incarnation;
    this.#time.after(delayMs, () => {
      if (incarnation === this.#incarnation) this.#run(action);
    });
  }

  #scheduleTick(): void {
    // Clocks run at slightly different rates.
    this.#runLater(tickMs * this.#random.between(0.9, 1.1), () => {
      this.node?.tick();
      this.#scheduleTick();
    });
  }

  #drain(): void {
    for (let work = this.node?.takeWork(); work !== undefined; work = this.node?.takeWork())
      this.#perform(work);
    this.#events.onStep(this);
  }

  #perform({ messages, write, toApply, reads }: Work): void {
    this.#events.onEntries(this, write?.entries ?? []);
    for (const { context, index } of reads) this.#events.onRead(this, context, index);
    for (const message of messages) this.#send(message);
    if (write !== undefined) this.#append(write);
    if (toApply.length > 0) this.#runLater(this.#random.between(0, 3), () => this.#apply(toApply));
  }

  #send(message: Message): void {
    this.#events.send(message, message.snapshot === undefined ? undefined : this.checkpoint);
  }

  #append(work: Write): void {
    if (this.#fault.acknowledgesBeforeFlush === true) {
      this.#flushedDisk ??= this.disk.copy();
      this.#write(work);
      for (const message of this.node?.onWritten(work) ?? []) this.#send(message);
      this.#runLater(this.flushMs, () => (this.#flushedDisk = undefined));
      return;
    }
    this.#pending.push(work);
    if (!this.#isFlushing) this.#flush();
  }

  /** Only one flush runs at a time. Writes that arrive during it go into the next flush. */
  #flush(): void {
    this.#isFlushing = true;
    const { length } = this.#pending;
    this.#runLater(this.flushMs * this.#random.between(0.5, 2), () => {
      this.#isFlushing = false;
      for (const work of this.#pending.splice(0, length)) {
        this.#write(work);
        for (const message of this.node?.onWritten(work) ?? []) this.#send(message);
      }
      if (this.#pending.length > 0) this.#flush();
    });
  }

  #write(work: Write): void {
    const { snapshot, hardState } = work;
    if (snapshot !== undefined) {
      const received = this.#receivedStates.get(snapshot.token);
      assert(received !== undefined, "a snapshot must arrive with its state");
      this.state = received;
      this.checkpoint = received;
    }
    this.disk.write(
      this.#fault.forgetsVotes === true ? { ...work, hardState: { ...hardState, vote: 0 } } : work,
    );
  }

  #apply(entries: Entry[]): void {
    assert(this.node !== undefined, "applying requires a running machine");
    for (const entry of entries) {
      assert(entry.index === this.state.index + 1, "entries must be applied without gaps");
      let { confState } = this.state;
      if (entry.confChange !== undefined) confState = this.node.applyConfChange(entry.confChange);
      const hash = hashEntry(this.state.hash, entry, confState);
      this.state = { index: entry.index, term: entry.term, hash, confState };
      this.#events.onApplied(this, entry);
    }
    this.node.onApplied();
  }
}

function hashEntry(previous: number, entry: Entry, confState: ConfState): number {
  const text = `${entry.index} ${entry.term} ${entry.data.join()} ${JSON.stringify(confState)}`;
  let hash = previous;
  for (let position = 0; position < text.length; position++) {
    hash = Math.imul(hash ^ text.charCodeAt(position), 0x01000193);
  }
  return hash >>> 0;
}
