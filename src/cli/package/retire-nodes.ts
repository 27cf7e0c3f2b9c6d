/**
 * The hidden `trivet retire-nodes`, which runs before the Trivet package is uninstalled. It stops and removes the nodes
 * on this host that were started from the package, but keeps their data directories.
 */
import { dirname } from "node:path";
import type { CommandContext } from "../shared/context.ts";
import { stopCommand, stopPodsCommand } from "../node/actions.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import { markRetired, listHostNodes } from "#ops/reset/package-removal.ts";
import { removeAllButData } from "#ops/reset/shut-down.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { checkRemoval } from "#storage/last-copies/check.ts";
import { formatLastCopies, LastCopyError } from "#storage/last-copies/policy.ts";
import { addonTeardown } from "../shared/addon-teardown.ts";

/** Prints each data directory for the purge. Skips nodes that run from a clone or another package. */
export async function retireNodes(context: CommandContext): Promise<void> {
  requireRoot("retire-nodes");
  for (const { dataDir, isOwn } of listHostNodes(dirname(context.launcher))) {
    if (!isOwn) {
      context.progress.line(`the node in ${dataDir} was not started from this package, so it is kept`);
      continue;
    }
    const mayPurge = await checkPurge(context, dataDir);
    await stopCommand(context, { dataDir });
    await stopPodsCommand(context, { dataDir });
    await removeAllButData(context, dataDir, addonTeardown);
    if (mayPurge) markRetired(dataDir);
    context.print(dataDir);
  }
}

/** A purge may delete what `reset --yes` would. It takes no flags, so it keeps the directory where that would refuse. */
async function checkPurge({ progress }: CommandContext, dataDir: string): Promise<boolean> {
  const warn = (text: string): void => progress.line(text);
  try {
    const copies = await checkRemoval({ command: "reset", dataDir, warn }, { yes: true });
    if (copies.length > 0)
      warn(`warning: a purge deletes this data, which may exist nowhere else:${formatLastCopies(copies)}`);
    return true;
  } catch (error) {
    const reason =
      error instanceof LastCopyError
        ? `it has data that may exist nowhere else:${formatLastCopies(error.copies)}`
        : `its data could not be checked: ${errorMessage(error)}`;
    warn(`a purge keeps ${dataDir}, with the node's keys, because ${reason}`);
    return false;
  }
}
