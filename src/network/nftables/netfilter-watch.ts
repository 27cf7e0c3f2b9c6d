/**
 * Polls netfilter for rule changes, such as when a firewall starts or reloads. While nothing changes, a poll takes a
 * few system calls and starts no process.
 */
import { crc32 } from "node:zlib";

import { withSharedTimers } from "#lib/async/shared-timers.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { familiesSeenBy } from "#network/kernel/family-syntax.ts";
import { legacyChecksum, legacyTables } from "#network/kernel/legacy-tables.ts";
import { generation, listFilterChains, listTables, ruleHandles } from "#network/kernel/nftables.ts";
import { isOwnTable } from "./ruleset.ts";

export interface NetfilterWatchOptions {
  clock: Clock;
  logger: Logger;
  families: readonly IpFamily[];
  /** Called when any process, including this one, has changed nftables. */
  onTransaction(): void;
  /**
   * Called when rules or policies have changed in foreign tables, which are those that Trivet does not own. Set
   * elements are ignored, because ban lists change them constantly.
   */
  onForeignChange(): void;
  /** Called at each poll, so that other checks of the kernel need no timer of their own. */
  onPoll?(): void;
}

export interface NetfilterWatch {
  /**
   * Makes the next poll report a change. Call this after writing to a foreign table, because a reload could undo the
   * write before the poll, which would then see no difference.
   */
  invalidate(): void;
  close(): void;
}

const intervalMs = 2_000;
const unknown = { generation: -1, foreign: -1, legacy: "" };

export function watchNetfilter(options: NetfilterWatchOptions): NetfilterWatch {
  const { logger, families } = options;
  const clock = withSharedTimers(options.clock);
  let previous = unknown;
  let timer = clock.setTimer(0, poll);

  function poll(): void {
    timer = clock.setTimer(intervalMs, poll);
    try {
      options.onPoll?.();
      const legacy = families.flatMap((family) =>
        legacyTables(family).map((table) => legacyChecksum(family, table)),
      );
      const current = { ...previous, generation: generation(), legacy: legacy.join() };
      if (current.generation !== previous.generation) {
        options.onTransaction();
        current.foreign = foreignChecksum(families);
      }
      if (current.foreign !== previous.foreign || current.legacy !== previous.legacy)
        options.onForeignChange();
      previous = current;
    } catch (error) {
      // This happens if a table is replaced while it is being read, for example.
      logger.debug("failed to read the host's netfilter rules, will retry", { error: String(error) });
    }
  }

  return {
    invalidate() {
      previous = unknown;
    },
    close: () => timer.cancel(),
  };
}

function foreignChecksum(families: readonly IpFamily[]): number {
  const isWatched = ({ table }: { table: string }) =>
    !isOwnTable(table) && familiesSeenBy(table, families).length > 0;
  const tables = listTables().filter(isWatched);
  if (tables.length === 0) return 0;
  const rules = tables.map(({ table, handle }) => `${handle}:${ruleHandles(table).join()}`);
  return crc32(JSON.stringify([rules, listFilterChains().filter(isWatched)]));
}
