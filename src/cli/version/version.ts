/** Implements `trivet version`. */
import type { CommandContext } from "../shared/context.ts";

export async function versionCommand(context: CommandContext): Promise<void> {
  context.print(`trivet ${context.version}`);
  // The previous release sets this variable while it stages this one.
  if (process.env["TRIVET_CHECKS_GUARDS"] !== undefined)
    await (await import("#ops/upgrade/old-releases.ts")).checkWhileStaged();
}
