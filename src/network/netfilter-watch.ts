/**
 * Notices that rules have changed, as when a firewall starts or reloads. While nothing changes, a look is a few
 * system calls and starts no process.
 */
import { crc32 } from "node:zlib";

import type { Clock, Logger } from "#base/ports.ts";
import { legacyChecksum, legacyTables } from "./kernel/legacy-tables.ts";
import { generation, listFilterChains, listTables, ruleHandles } from "./kernel/nftables.ts";
import { isOwnTable } from "./ruleset.ts";

export interface NetfilterWatchOptions {
  clock: Clock;
  logger: Logger;
  /** Someone, perhaps this node, has changed nftables. */
  onTransaction(): void;
  /** Rules or policies in the tables of others have changed. Elements of sets, which ban lists change all day, don't count. */
  onForeignChange(): void;
}

export interface NetfilterWatch {
  /**
   * The next look reports a change, whatever it finds. Call it after writing into the tables of others: a reload
   * may undo that before the look, and all would seem as it was.
   */
  forget(): void;
  close(): void;
}

const intervalMs = 2_000;
const unknown = { generation: -1, foreign: -1, legacy: "" };

export function watchNetfilter(options: NetfilterWatchOptions): NetfilterWatch {
  const { clock, logger } = options;
  let seen = unknown;
  let timer = clock.setTimer(0, look);

  function look(): void {
    timer = clock.setTimer(intervalMs, look);
    try {
      const now = { ...seen, generation: generation(), legacy: legacyTables().map(legacyChecksum).join() };
      if (now.generation !== seen.generation) {
        options.onTransaction();
        now.foreign = foreignChecksum();
      }
      if (now.foreign !== seen.foreign || now.legacy !== seen.legacy) options.onForeignChange();
      seen = now;
    } catch (error) {
      // As when a table is replaced while it is read.
      logger.debug("the host's rules can't be read, will try again", { error: String(error) });
    }
  }

  return {
    forget() {
      seen = unknown;
    },
    close: () => timer.cancel(),
  };
}

function foreignChecksum(): number {
  const tables = listTables().filter(({ table }) => !isOwnTable(table));
  if (tables.length === 0) return 0;
  const rules = tables.map(({ table, handle }) => `${handle}:${ruleHandles(table).join()}`);
  return crc32(JSON.stringify([rules, listFilterChains().filter(({ table }) => !isOwnTable(table))]));
}
