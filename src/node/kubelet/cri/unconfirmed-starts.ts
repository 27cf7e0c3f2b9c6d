/**
 * Tracks container starts whose outcome is unknown because containerd died during the call. The next containerd kills
 * the task and reports the container as "created", even if its command has run. Until then, the task's init process
 * shows whether the command was executed. Checking it prevents the command from running twice.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "#lib/base/ports.ts";
import { commandLineOf } from "#lib/host/processes.ts";
import { sleep } from "#lib/async/wait.ts";
import { hasCode } from "#lib/base/errors.ts";

import type { ContainerView } from "../plan/runtime-view.ts";

/** The shim abandons the start within this time, which is too short for containerd to restart. */
const shimAbortMs = 100;

export class UnconfirmedStarts {
  readonly #bundles: string;
  readonly #clock: Clock;
  /** For each ID of a container that may have run, the time when this was detected. */
  readonly #startedAtMs = new Map<string, number>();

  /** @param bundles containerd's directory of task bundles. */
  constructor(bundles: string, clock: Clock) {
    this.#bundles = bundles;
    this.#clock = clock;
  }

  /** Must be called immediately after a start fails because the runtime became unavailable. */
  async record(id: string): Promise<void> {
    let pid: number;
    try {
      pid = Number(await readFile(join(this.#bundles, id, "init.pid"), "utf8"));
    } catch (error) {
      // Only a missing file proves that the container has not run.
      if (!hasCode(error, "ENOENT")) this.#startedAtMs.set(id, this.#clock.nowMs());
      return;
    }
    if (!pid) return;
    await sleep(shimAbortMs, { clock: this.#clock });
    // The process is "runc init" until the task starts. With other runtimes or in doubt, assume that the command has run.
    const [program = "", firstArg] = await Promise.try(commandLineOf, pid).catch(() => []);
    if (!program.endsWith("runc") || firstArg !== "init") this.#startedAtMs.set(id, this.#clock.nowMs());
  }

  /**
   * Reports a "created" container that may have run as failed, as containerd does if its client dies during a start.
   */
  correctView(view: ContainerView): ContainerView {
    const finishedAtMs = this.#startedAtMs.get(view.id);
    if (finishedAtMs === undefined || view.phase !== "created") return view;
    const message = "the container runtime exited while starting this container";
    return { ...view, phase: "exited", exitCode: 128, reason: "StartError", message, finishedAtMs };
  }

  keepOnly(ids: ReadonlySet<string>): void {
    for (const id of this.#startedAtMs.keys()) if (!ids.has(id)) this.#startedAtMs.delete(id);
  }
}
