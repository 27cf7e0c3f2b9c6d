/**
 * Tracks how far a Raft member's disk lags behind its memory. Changes collect in a draft, which becomes a numbered
 * write. A message that vouches for the member's state waits in the same queue, behind the changes that precede it.
 */

import type { Entry, HardState, Message, Snapshot, Write } from "./types.ts";

interface IssuedWrite {
  write: Write;
  held: Message[];
  /**
   * After this write, the disk equals the current log up to this index. `discardAfter` lowers it, so a write never
   * vouches for an index that a later write overwrites, even if a third write then restores the same entry.
   */
  validUpTo: number;
}

export class WriteQueue {
  /** The disk equals the log up to this index, and no queued entry overwrites that part. Truncation can lower it. */
  #durableIndex: number;
  /** The hard state of the last completed write. */
  #durableState: HardState;
  /** Exactly the log's entries above `#durableIndex`, by index. The disk may have other entries at these indexes. */
  readonly #unflushed = new Map<number, Entry>();
  /** The changes since the last write was issued. Its entries are a suffix of the log. */
  #draft: { snapshot?: Snapshot; entries: Entry[]; held: Message[] } = { entries: [], held: [] };
  /** The incomplete writes, oldest first. Their sequence numbers are consecutive, and end at `#lastSequence`. */
  readonly #issued: IssuedWrite[] = [];
  #lastSequence = 0;

  constructor(durableIndex: number, durableState: HardState) {
    this.#durableIndex = durableIndex;
    this.#durableState = durableState;
  }

  get durableIndex(): number {
    return this.#durableIndex;
  }

  get durableState(): HardState {
    return this.#durableState;
  }

  unflushedEntry(index: number): Entry | undefined {
    return this.#unflushed.get(index);
  }

  addEntry(entry: Entry): void {
    this.#unflushed.set(entry.index, entry);
    this.#draft.entries.push(entry);
  }

  /** The snapshot replaces the whole log, so no index counts as durable until it is written. */
  addSnapshot(snapshot: Snapshot): void {
    this.discardAfter(0);
    this.#draft.snapshot = snapshot;
  }

  /** Holds a message until the member's present state is durable. */
  hold(message: Message): void {
    this.#draft.held.push(message);
  }

  /** Forgets the entries above `index`. The caller must add their replacement, which truncates the stored log. */
  discardAfter(index: number): void {
    this.#durableIndex = Math.min(this.#durableIndex, index);
    for (const issued of this.#issued) issued.validUpTo = Math.min(issued.validUpTo, index);
    for (const each of this.#unflushed.keys()) if (each > index) this.#unflushed.delete(each);
    this.#draft.entries = this.#draft.entries.filter((entry) => entry.index <= index);
  }

  /** Turns the draft into a write. Returns undefined if nothing has changed and no message waits. */
  issue(hardState: HardState, lastIndex: number): Write | undefined {
    const { snapshot, entries, held } = this.#draft;
    const { term, vote, commit } = this.#issued.at(-1)?.write.hardState ?? this.#durableState;
    const isSameState = hardState.term === term && hardState.vote === vote && hardState.commit === commit;
    if (isSameState && snapshot === undefined && entries.length === 0 && held.length === 0) return undefined;
    const write: Write = { sequence: ++this.#lastSequence, snapshot, entries, hardState };
    this.#issued.push({ write, held, validUpTo: lastIndex });
    this.#draft = { entries: [], held: [] };
    return write;
  }

  /** Completes all writes up to `sequence`, and returns the messages that waited for them. */
  complete(sequence: number): Message[] {
    const count = this.#issued.length - (this.#lastSequence - sequence);
    const released: Message[] = [];
    for (const { write, held, validUpTo } of this.#issued.splice(0, Math.max(count, 0))) {
      this.#durableIndex = validUpTo;
      this.#durableState = write.hardState;
      for (const { index } of write.entries) if (index <= validUpTo) this.#unflushed.delete(index);
      released.push(...held);
    }
    return released;
  }
}
