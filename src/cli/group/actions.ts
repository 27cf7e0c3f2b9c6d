/** Implements `trivet group`, and enables the group for a new node. */
import { runBestEffort } from "#lib/async/progress.ts";
import { executeSync } from "#lib/host/subprocess.ts";
import { groupMemberNames } from "#ops/admin-client/home-files.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import {
  disableGroup,
  enableGroup,
  groupBlocker,
  isGroupEnabled,
  trivetGroup,
} from "#release/tools/group.ts";
import type { CommandContext } from "../shared/context.ts";

export async function enableCommand(context: CommandContext): Promise<void> {
  requireRoot("group enable");
  enableGroup(context.launcher);
  context.print(await describeAccess());
}

export function disableCommand(context: CommandContext): void {
  requireRoot("group disable");
  disableGroup();
  if (isGroupEnabled()) throw new Error(`failed to disable the group ${trivetGroup}: ${groupBlocker()}`);
  context.print(`The group ${trivetGroup} has no access, and its members' tokens no longer work.`);
}

/** Never call this for an existing node: its host may have a group of this name for another reason. */
export async function enableForNewNode({ launcher, progress }: CommandContext): Promise<void> {
  const report = (line: string): void => progress.line(`  ${line}`);
  await runBestEffort(`enabling the group ${trivetGroup}`, report, async () => {
    if (isGroupEnabled() || groupBlocker() !== undefined) return;
    if (lookUp("passwd") !== undefined)
      return report(
        `note: the group ${trivetGroup} may belong to the user ${trivetGroup}, so it gets root access only after "trivet group enable"`,
      );
    const isExisting = lookUp("group") !== undefined;
    enableGroup(launcher);
    if (isExisting)
      report(`note: ${await describeAccess()} To withdraw the access, run "trivet group disable".`);
  });
}

async function describeAccess(): Promise<string> {
  const members = (await groupMemberNames([trivetGroup])).join(", ");
  const detail = members
    ? `The members are ${members}.`
    : `Add one with "sudo usermod -aG ${trivetGroup} USER".`;
  return `Members of the group ${trivetGroup} have root access through Trivet. ${detail}`;
}

function lookUp(database: "passwd" | "group"): string | undefined {
  return executeSync("getent", [database, trivetGroup]).stdout || undefined;
}
