/**
 * One member of a scenario (a scripted multi-member Raft test, see `scenario.ts`): the Raft core, its storage, and its
 * applied state. A crash loses everything except the flushed log and the latest checkpoint of the state.
 */

import { assert } from "#lib/base/assert.ts";
import { configurationOf } from "../configuration.ts";
import { Raft } from "../raft.ts";
import type {
  ConfirmedRead,
  ConfState,
  Entry,
  Message,
  NodeId,
  RaftLimits,
  Snapshot,
  Work,
  Write,
} from "../types.ts";
import { MemoryLog } from "./memory-log.ts";

const unlimited: RaftLimits = {
  batchBytes: Infinity,
  backlogBytes: Infinity,
  windowAppends: Infinity,
  windowBytes: Infinity,
};

/** The result of applying a member's log. It is immutable: each applied entry creates a new state. */
export interface AppliedState {
  index: number;
  term: number;
  confState: ConfState;
  /** The texts of the proposals that were applied, in order. */
  texts: readonly string[];
}

interface MemberOptions {
  id: NodeId;
  /** The cluster's initial state, or an empty state for a member that joins later. */
  state: AppliedState;
  limits: Partial<RaftLimits>;
  /** The snapshot contents by token. All members share this map. */
  states: Map<string, AppliedState>;
  report(line: string): void;
}

export class ScenarioMember {
  readonly id: NodeId;
  readonly storage: MemoryLog;
  /** Undefined while the member is down. */
  node: Raft | undefined;
  state: AppliedState;
  /** The state that survives a crash. */
  checkpoint: AppliedState;
  reads: ConfirmedRead[] = [];
  /** While true, no writes reach the disk. */
  isDiskStalled = false;
  isApplyStalled = false;
  canMakeSnapshots = true;
  #writes: Write[] = [];
  #toApply: Entry[] = [];
  readonly #options: MemberOptions;

  constructor(options: MemberOptions) {
    this.id = options.id;
    this.#options = options;
    this.state = options.state;
    this.checkpoint = this.state;
    this.storage = new MemoryLog(this.state);
    this.storage.hardState = { term: this.state.term, vote: 0, commit: this.state.index };
    this.start();
  }

  get running(): Raft {
    assert(this.node !== undefined, `member ${this.id} must be running`);
    return this.node;
  }

  start(): void {
    assert(this.node === undefined, "the member must not be running");
    this.state = this.checkpoint;
    const { index: appliedIndex, confState } = this.state;
    this.node = new Raft({
      id: this.id,
      electionTicks: 10,
      heartbeatTicks: 1,
      limits: { ...unlimited, ...this.#options.limits },
      storedLog: this.storage,
      recovered: { hardState: this.storage.hardState, appliedIndex, confState },
      takeSnapshot: () => (this.canMakeSnapshots ? this.#createSnapshot() : undefined),
      // Each member gets a different, fixed timeout, so that scenarios are deterministic.
      randomInteger: (bound) => (this.id * 3) % bound,
      trace: (line) => this.#options.report(line),
    });
  }

  crash(): void {
    this.node = undefined;
    this.#writes = [];
    this.#toApply = [];
    this.reads = [];
    this.isDiskStalled = false;
    this.isApplyStalled = false;
  }

  /** Makes the state durable and drops the log up to `index`. */
  compact(index: number): void {
    assert(index <= this.state.index, "only applied entries can be compacted");
    this.checkpoint = this.state;
    this.storage.compact(index);
  }

  /**
   * Performs one unit of work: takes Raft's output, writes or applies. Returns the messages for other members, or
   * undefined if the member is idle.
   */
  work(): Message[] | undefined {
    const { node } = this;
    if (node === undefined) return undefined;
    const work = node.takeWork();
    if (work !== undefined) return this.#accept(work);
    const write = this.isDiskStalled ? undefined : this.#writes.shift();
    if (write !== undefined) return this.#persist(write);
    if (this.isApplyStalled || this.#toApply.length === 0) return undefined;
    this.#apply();
    return [];
  }

  #accept({ messages, write, toApply, reads }: Work): Message[] {
    this.reads.push(...reads);
    for (const { context, index } of reads)
      this.#options.report(`${this.id} can serve read ${context} at ${index}`);
    if (write !== undefined) this.#writes.push(write);
    if (toApply.length > 0) this.#toApply = toApply;
    return messages;
  }

  #persist(write: Write): Message[] {
    const { snapshot } = write;
    if (snapshot !== undefined) {
      const state = this.#options.states.get(snapshot.token);
      assert(state !== undefined, "the snapshot token must be known");
      this.state = state;
      this.checkpoint = state;
      this.#options.report(`${this.id} installs the snapshot at ${state.index}`);
    }
    this.storage.write(write);
    return this.running.onWritten(write);
  }

  #apply(): void {
    for (const { index, term, data, confChange } of this.#toApply) {
      assert(index === this.state.index + 1, "entries must be applied once and in order");
      const text = new TextDecoder().decode(data);
      const texts = text === "" ? this.state.texts : [...this.state.texts, text];
      if (text !== "") this.#options.report(`${this.id} applies ${index} "${text}"`);
      let { confState } = this.state;
      if (confChange !== undefined) confState = this.running.applyConfChange(confChange);
      this.state = { index, term, confState, texts };
    }
    this.#toApply = [];
    this.running.onApplied();
  }

  #createSnapshot(): Snapshot {
    const { index, term, confState } = this.state;
    const token = `${this.id}/${index}`;
    this.#options.states.set(token, this.state);
    return { metadata: { index, term, confState }, token };
  }
}

/**
 * Returns a cluster's initial state. Index 0 means that there is no snapshot, which members that join later would need.
 */
export function initialState(index: number, voters: NodeId[], learners: NodeId[]): AppliedState {
  return { index, term: index, confState: configurationOf(voters, learners), texts: [] };
}
