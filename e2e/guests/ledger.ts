/** Writes rows to an application continuously, and logs each acknowledged row outside the guests. */
import assert from "node:assert/strict";
import { createWriteStream } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { waitFor, waitTimeoutMs } from "../harness/harness.ts";
import { stateDir } from "./files.ts";
import type { Guest } from "./guest.ts";
import { inNetwork } from "./network.ts";

export interface Acknowledgement {
  id: number;
  address: string;
  sentMs: number;
  atMs: number;
}

/** An application that stores the rows. */
export interface LedgerStore {
  readonly protocol: "postgres" | "lines";
  readonly volumeCount: number;
  prepareLedger(): Promise<void>;
  /** Returns the stored IDs of each volume. */
  readLedger(): Promise<number[][]>;
}

/** A guest needs 40 to 100 ms to start a process, and so about ten seconds to create or bring up each further volume. */
export function pollingFor(volumeCount: number): { timeoutMs: number; intervalMs: number } {
  return { timeoutMs: waitTimeoutMs + (volumeCount - 1) * 20_000, intervalMs: 500 };
}

export class Ledger implements Disposable {
  readonly #store: LedgerStore;
  readonly #client: ChildProcess;
  readonly #rows: Acknowledgement[] = [];

  static async start(store: LedgerStore, guests: readonly Guest[]): Promise<Ledger> {
    await store.prepareLedger();
    const argv = [
      join(import.meta.dirname, "ledger-process.ts"),
      store.protocol,
      ...guests.map(({ address }) => address),
    ];
    const client = await startProcess(...inNetwork(process.execPath, ...argv), {
      stdio: ["pipe", "pipe", "inherit"],
    });
    return new Ledger(store, client);
  }

  private constructor(store: LedgerStore, client: ChildProcess & { stdout: Readable }) {
    client.stdout.pipe(createWriteStream(join(stateDir, "ledger.jsonl")));
    createInterface(client.stdout).on("line", (line) => this.#rows.push(JSON.parse(line) as Acknowledgement));
    this.#store = store;
    this.#client = client;
  }

  /** Waits for the acknowledgement of a row that was sent after this call, to `guest` or to any guest. */
  waitForWrite(guest?: Guest): Promise<Acknowledgement> {
    const [calledMs, known] = [Date.now(), this.#rows.length];
    const findRow = () =>
      this.#rows
        .slice(known)
        .find(({ sentMs, address }) => sentMs > calledMs && (!guest || address === guest.address));
    return until(
      findRow,
      `an acknowledged write on ${guest?.name ?? "any node"}`,
      pollingFor(this.#store.volumeCount),
    );
  }

  /** Returns the longest time without an acknowledgement between `fromMs` and now. */
  longestGapMs(fromMs: number): number {
    const times = [...this.#rows.map(({ atMs }) => atMs).filter((atMs) => atMs > fromMs), Date.now()];
    return times.reduce((longest, atMs, index) => Math.max(longest, atMs - (times[index - 1] ?? fromMs)), 0);
  }

  /** Asserts that each volume has every row that was acknowledged so far, and returns their number. */
  async verify(): Promise<number> {
    const expected = [...this.#rows];
    for (const ids of await waitFor("the rows", () => this.#store.readLedger())) {
      const stored = new Set(ids);
      const lost = expected.filter(({ id }) => !stored.has(id));
      const range = `from ${JSON.stringify(lost[0])} to ${JSON.stringify(lost.at(-1))}`;
      assert.equal(lost.length, 0, `${lost.length} acknowledged rows are missing, ${range}`);
    }
    return expected.length;
  }

  [Symbol.dispose](): void {
    this.#client.kill();
  }
}
