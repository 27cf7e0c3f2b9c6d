/**
 * Hands the difference between two rulesets to nftables in one transaction. The first application replaces the
 * table, and so does every one after a refusal, or after someone else has removed, emptied or restored it, because
 * then the kernel's state is no longer known. Connections live on through both.
 */
import type { Logger } from "#base/ports.ts";
import type { RunCommand } from "./command.ts";
import { filledTableHandle } from "./kernel/nftables.ts";
import { renderChange, renderRuleset } from "./ruleset.ts";
import type { Ruleset } from "./ruleset.ts";

export class RulesetApplier {
  readonly #run: RunCommand;
  readonly #logger: Logger;
  readonly #readHandle: typeof filledTableHandle;
  #applied: Ruleset | undefined;
  #handle: bigint | undefined;

  constructor(run: RunCommand, logger: Logger, readHandle = filledTableHandle) {
    this.#run = run;
    this.#logger = logger;
    this.#readHandle = readHandle;
  }

  /** The kernel no longer holds the table that was applied. */
  isLost(): boolean {
    if (this.#applied === undefined) return false;
    return this.#handle === undefined || this.#handleOf(this.#applied) !== this.#handle;
  }

  /** The ruleset's first chain must have rules: by them an emptied table is told. */
  async apply(desired: Ruleset): Promise<"replaced" | "changed"> {
    if (this.isLost()) {
      this.#logger.warn("nftables table was removed by someone else, restoring it", { table: desired.table });
      this.#applied = undefined;
    }
    const before = this.#applied;
    this.#applied = undefined;
    const transaction = before === undefined ? renderRuleset(desired) : renderChange(before, desired);
    if (transaction !== "") await this.#run("nft", ["-f", "-"], transaction);
    if (before === undefined) this.#handle = this.#handleOf(desired);
    this.#applied = desired;
    // While nft ran, `isLost` had nothing to compare, and whoever asked it will not ask again.
    if (this.isLost()) throw new Error(`table ${desired.table} was removed while it was written`);
    return before === undefined ? "replaced" : "changed";
  }

  #handleOf({ table, chains }: Ruleset): bigint | undefined {
    return this.#readHandle(table, chains.keys().next().value!);
  }
}

/** Whether it is there or not. */
export async function removeTable(run: RunCommand, table: string): Promise<void> {
  await run("nft", ["-f", "-"], `add table ${table}\ndelete table ${table}\n`);
}
