/** Keeps the rules of compile-sources.ts in the kernel, for every pod on the pod bridge. */
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { listTables } from "#network/kernel/nftables.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { RulesetApplier, removeTable } from "#network/nftables/ruleset-applier.ts";
import { readPodPorts } from "./cni-state.ts";
import { compileSources, sourcesTable } from "./compile-sources.ts";
import type { PodPort } from "./compile-sources.ts";

export class SourceGuard {
  readonly #applier: RulesetApplier;
  readonly #loop: Reconciler;
  /** By the path of the cached CNI result. */
  #ports: ReadonlyMap<string, PodPort> = new Map();
  #isApplied = false;

  constructor({ run, clock, logger }: { run: Runner; clock: Clock; logger: Logger }) {
    this.#applier = new RulesetApplier(run, logger);
    this.#loop = new Reconciler({ name: "restricting the source addresses of pods", clock, logger }, () =>
      this.#sync(),
    );
    this.#loop.trigger();
  }

  /** Call this for each new sandbox, before its containers start. Resolves with false if the rules could not be applied. */
  async protect(): Promise<boolean> {
    await this.#loop.runNow();
    return this.#isApplied;
  }

  /** Restores the rules if another process has removed them. */
  repair(): void {
    if (this.#applier.isLost()) this.#loop.trigger();
  }

  close(): Promise<void> {
    return this.#loop.close();
  }

  async #sync(): Promise<void> {
    try {
      this.#ports = await readPodPorts(this.#ports);
      if (this.#ports.size > 0) await this.#applier.apply(compileSources([...this.#ports.values()]));
      this.#isApplied = true;
    } catch (error) {
      this.#isApplied = false;
      throw error;
    }
  }
}

export async function removeSourceGuard(run: Runner): Promise<void> {
  if (listTables().some(({ table }) => table === sourcesTable)) await removeTable(run, sourcesTable);
}
