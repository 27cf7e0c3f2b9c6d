/** Implements `trivet up` and `trivet join`. */
import { readIdentity } from "#cluster/state/identity.ts";
import { defaultTimeoutSeconds } from "#ops/config/settings.ts";
import { findExecutable, requireLinux, requireRoot } from "#ops/service/preflight.ts";
import { readSettingsInput } from "#ops/setup/settings-input.ts";
import { joinNode, setUpNode } from "#ops/setup/up.ts";
import type { SetupOutcome, SetupRequest } from "#ops/setup/up.ts";
import { customAddons } from "#addons/installer/setting-group.ts";
import { enableForNewNode } from "../group/actions.ts";
import type { CommandContext } from "../shared/context.ts";
import type { RoleFlags } from "../shared/flags.ts";
import { roleOf, settingsFromFlags } from "../shared/flags.ts";
import { dataDirFlag } from "#lib/host/paths.ts";
import { trivetCommand } from "../shared/hints.ts";
import { printable } from "../shared/output.ts";

interface SetupFlags extends RoleFlags {
  dataDir: string;
  start: boolean;
  dryRun?: boolean;
}

export async function upCommand(context: CommandContext, flags: SetupFlags): Promise<void> {
  requireLinux();
  if (!flags.dryRun) requireRoot("up");
  const request = buildRequest(context, flags);
  const outcome = await withGroup(context, flags, () => setUpNode(request));
  if (request.start && (outcome.kind === "up" || outcome.kind === "done"))
    await verifyAddons(context, request);
  printOutcome(context, flags.dataDir, outcome);
}

export async function joinCommand(context: CommandContext, target: string, flags: SetupFlags): Promise<void> {
  requireLinux();
  requireRoot("join");
  const withRole = { ...flags, ...((flags.worker || flags.witness) && { role: roleOf(flags) }) };
  const outcome = await withGroup(context, flags, () => joinNode(buildRequest(context, withRole), target));
  printOutcome(context, flags.dataDir, outcome);
}

/** A node whose first start was interrupted is still new. */
async function withGroup(
  context: CommandContext,
  { dataDir, dryRun, start }: SetupFlags,
  setUp: () => Promise<SetupOutcome>,
): Promise<SetupOutcome> {
  const isNew = start && !dryRun && readIdentity(dataDir)?.state !== "ready";
  const outcome = await setUp();
  if (isNew && readIdentity(dataDir)?.role !== "witness") await enableForNewNode(context);
  return outcome;
}

function buildRequest(context: CommandContext, flags: SetupFlags): SetupRequest {
  const { dataDir, start, dryRun = false } = flags;
  const input = readSettingsInput(flags, settingsFromFlags(flags));
  const onPlan: SetupRequest["onPlan"] = ({ changes }, isNewNode) => {
    // Do not echo the settings of a new node if all of them came from flags.
    const isFromFlags = Object.keys(input.all).every((key) => key in input.flags);
    if (changes.length === 0 || (isNewNode && isFromFlags && !dryRun)) return;
    const title = `${isNewNode ? "Settings" : "Changes"}${input.file ? ` (${input.file.path})` : ""}:`;
    context.print([title, ...changes.flatMap(({ difference }) => difference.lines)].join("\n  "));
  };
  return { context, dataDir, input, start, dryRun, onPlan, addonGroups: [customAddons] };
}

/** Includes unchanged entries, so that repeating a failed command fails until the cause is gone. */
async function verifyAddons(context: CommandContext, { dataDir, input }: SetupRequest): Promise<void> {
  const { addons = {}, timeout = defaultTimeoutSeconds.ready } = input.all;
  const names = Object.keys(addons).filter((name) => addons[name]);
  if (names.length === 0 || readIdentity(dataDir)?.role !== "control-plane") return;
  const { waitForAddons } = await import("#addons/readiness/wait.ts");
  await context.progress.step("waiting until the add-ons work", async (reportRaw) => {
    const report = (line: string): void => reportRaw(printable([line]));
    const found = await waitForAddons(context, dataDir, names, { timeoutMs: timeout * 1000, report });
    for (const { kind, cause } of found) if (kind === "note") report(`warning: ${cause}`);
    const causes = found
      .filter(({ kind }) => kind !== "note")
      .map(({ addon, cause }) => `${addon}: ${cause}`);
    if (causes.length > 0)
      throw new Error(
        `the node is up, but not all add-ons work yet: ${printable([causes.join("; ")])} (the cluster keeps retrying)`,
      );
    return "done";
  });
}

function printOutcome(context: CommandContext, dataDir: string, outcome: SetupOutcome): void {
  if (outcome.kind === "up") printNextSteps(context, dataDir, outcome.kubeconfig);
  else if (outcome.kind === "joined")
    context.print(`node ${outcome.name} has joined the cluster; see "trivet status"`);
  else if (outcome.kind === "would-create") {
    const { name, role, endpoints } = outcome;
    const cluster = endpoints.length > 0 ? `the cluster at ${endpoints.join(", ")}` : "a new cluster";
    context.print(`dry run: this host would become ${role} node ${name} of ${cluster}`);
  } else if (outcome.kind === "would-change") {
    const effect = outcome.mustRestart
      ? "the node would restart, and its pods would keep running"
      : "no restart is needed";
    context.print(`dry run: ${outcome.hasChanges ? effect : "nothing would change"}`);
  }
}

function printNextSteps(context: CommandContext, dataDir: string, kubeconfig: string): void {
  const trivet = trivetCommand(context.launcher);
  const flag = dataDirFlag(dataDir);
  const kubectl = findExecutable("kubectl") === undefined ? `${trivet} kubectl` : "kubectl";
  context.print(
    [
      "",
      "Trivet is up. Next steps:",
      ...(kubeconfig.endsWith("/.kube/config") ? [] : [`  export KUBECONFIG=${kubeconfig}`]),
      `  ${kubectl} get nodes -o wide`,
      `  ${trivet} demo${flag}          deploy a small web application that needs no registry`,
      `  ${trivet} add-node${flag}      add a node; three nodes make the cluster highly available`,
      `  ${trivet} status${flag}`,
    ].join("\n"),
  );
}
