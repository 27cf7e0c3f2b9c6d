/**
 * Runs the client that probes Services during a drill (a simulated node failure), and collects the results of its
 * connections. Times are from `monotonicMs`.
 */
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import { isAlive } from "../processes.ts";
import type { ProcessId } from "../processes.ts";
import type { HostState } from "../state.ts";
import type { Attempt } from "./outages.ts";
import type { Target } from "./targets.ts";

/** The results of one connection attempt to each destination. */
export interface Round {
  atMs: number;
  results: (boolean | undefined)[];
}

export class DrillClient {
  readonly node: string;
  readonly #init: ProcessId;
  readonly #targets: readonly Target[];
  readonly #process: ChildProcess;
  readonly #rounds: Round[] = [];
  #exitReason: string | undefined;

  static async start({ name, init }: Readonly<HostState>, targets: readonly Target[]): Promise<DrillClient> {
    if (!isAlive(init)) throw new Error(`node ${name} is off`);
    const program = [process.execPath, join(import.meta.dirname, "client-process.ts")];
    // Detach the client, so that Ctrl-C reaches only the drill, which then stops it.
    const child = await startProcess("nsenter", ["-t", String(init.pid), "-n", ...program], {
      detached: true,
      stdio: ["ignore", "ignore", "pipe", "ipc"],
      serialization: "advanced",
    });
    return new DrillClient(name, init, targets, child);
  }

  private constructor(node: string, init: ProcessId, targets: readonly Target[], child: ChildProcess) {
    this.node = node;
    this.#init = init;
    this.#targets = targets;
    this.#process = child;
    let errorOutput = "";
    this.#process.stderr?.on("data", (chunk: Buffer) => (errorOutput += chunk.toString()));
    this.#process.on(
      "close",
      (code, signal) => (this.#exitReason = errorOutput.trim() || String(signal ?? code)),
    );
    this.#process.on("message", (round: Round) => this.#rounds.push(round));
    this.#process.send(targets.map(({ destination }) => destination));
  }

  /** Every connection that started up to this time has a known result. */
  get knownUntilMs(): number {
    return this.#rounds.at(-1)?.atMs ?? 0;
  }

  /** Returns the attempts that started at or after `fromMs`, with times relative to it. */
  attempts(target: Target, fromMs = 0): Attempt[] {
    const index = this.#targets.indexOf(target);
    return this.#rounds.flatMap(({ atMs, results: { [index]: answered } }) =>
      atMs < fromMs || answered === undefined ? [] : [{ atMs: Math.round(atMs - fromMs), answered }],
    );
  }

  /** Waits until the condition holds or the signal aborts. Rejects if the client can no longer measure. */
  async until(condition: () => boolean, signal?: AbortSignal): Promise<void> {
    await waitUntil(
      () => {
        if (this.#exitReason !== undefined)
          throw new Error(`the client on ${this.node} exited: ${this.#exitReason}`);
        if (!isAlive(this.#init)) throw new Error(`${this.node}, which runs the client, was powered off`);
        return signal?.aborted === true || condition();
      },
      { timeoutMs: Infinity },
    );
  }

  stop(): void {
    this.#process.kill("SIGKILL");
  }
}
