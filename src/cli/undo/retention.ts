/**
 * `trivet undo-history`: shows or sets the retention of the undo journal, the on-disk log of object changes from which
 * `trivet undelete` and `rollback` restore objects.
 */
import { parseValue } from "#kube/contracts/config-key.ts";
import { clusterSettings, retentionMs } from "#kube/contracts/cluster-settings.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import { withCluster } from "#ops/admin-client/node-access.ts";
import { readLastSetting } from "#ops/undo/journal/last-setting.ts";
import { journalDirectory, maxJournalBytes } from "#ops/undo/journal/segments.ts";
import { formatCount } from "#ops/undo/plan/step.ts";
import { describeGaps, describeHistoryRange } from "#ops/undo/report.ts";
import type { CommandContext } from "../shared/context.ts";
import { currentJournal } from "#ops/query/history-source.ts";
import { requireConfirmation } from "../shared/confirm.ts";

export async function undoHistoryCommand(
  context: CommandContext,
  duration: string | undefined,
  flags: { dataDir: string; yes?: boolean },
): Promise<void> {
  const desiredMs =
    duration === undefined ? Infinity : retentionMs(parseValue(clusterSettings.undoHistory, duration));
  await withCluster("undo-history", flags.dataDir, async (client) => {
    const current = await readLastSetting(journalDirectory(flags.dataDir));
    if (desiredMs < retentionMs(current ?? "off") && flags.yes !== true) {
      const warning = `this removes ${desiredMs === 0 ? "all undo history" : `undo history older than ${duration}`} on all nodes`;
      await requireConfirmation(`${warning}. Continue?`, `${warning}: confirm with "--yes"`);
    }
    if (duration !== undefined) await writeSetting(client, clusterSettings.undoHistory, duration);
    const journal = await currentJournal(flags.dataDir);
    if (journal === undefined) return context.print("undo history is off");
    const lines = [
      `undo history is kept for ${journal.retention ?? "only a few minutes"}, in at most ${maxJournalBytes >> 20} MiB on each control-plane node`,
      `this node's ${describeHistoryRange(journal, Date.now())}`,
      `the history contains ${formatCount(journal.changes.length, "change")} in ${Math.ceil(journal.sizeBytes / 1024)} KiB`,
    ];
    context.print([...lines, ...describeGaps(journal)].join("\n"));
  });
}
