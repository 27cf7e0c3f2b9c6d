/** Creates the node that `snap install microk8s` would have started, and applies the snap's argument files. */
import { existsSync, readdirSync } from "node:fs";
import { basename, dirname } from "node:path";
import type { OperationContext } from "#lib/async/progress.ts";
import { readInput } from "#kube/config-file/input-file.ts";
import { readIdentity, writeIdentity } from "#cluster/state/identity.ts";
import { haConfPath, requireNoRealMicrok8s } from "#release/tools/microk8s-command.ts";
import type { SettingsInput, Sources } from "#ops/config/sources.ts";
import { readSettingsInput } from "#ops/setup/settings-input.ts";
import { setUpNode } from "#ops/setup/up.ts";
import type { SetupRequest } from "#ops/setup/up.ts";
import { customAddons } from "#addons/installer/setting-group.ts";

/** Does nothing if the host has a node, even a stopped one. Continues an interrupted creation. */
export async function ensureNode(context: OperationContext, dataDir: string): Promise<void> {
  if (readIdentity(dataDir)?.state === "ready") return;
  requireNoRealMicrok8s(context.launcher);
  await setUpNode(setupRequest(context, dataDir, firstSettings(dataDir)));
}

/** Reads config.yaml and the environment. Unless they say otherwise, localhost offers what it does in MicroK8s. */
export function firstSettings(dataDir: string, flags: Sources["flags"] = {}): SettingsInput {
  const { all } = readSettingsInput({ dataDir }, flags);
  const unset = ["localhost-node-ports", "localhost-registry-push"].filter((key) => !(key in all));
  return readSettingsInput(
    { dataDir },
    { ...flags, ...Object.fromEntries(unset.map((key) => [key, ["true"]])) },
  );
}

export function setupRequest(context: OperationContext, dataDir: string, input: SettingsInput): SetupRequest {
  return {
    context,
    dataDir,
    input,
    start: true,
    dryRun: false,
    onPlan: () => undefined,
    addonGroups: [customAddons],
  };
}

/** Stores the failure domain of `ha-conf`, which the node publishes when it next starts. Other files are reported. */
export function applyArgumentFiles(dataDir: string, warn: (text: string) => void): void {
  const identity = readIdentity(dataDir);
  if (identity === undefined || !existsSync(haConfPath)) return;
  for (const name of readdirSync(dirname(haConfPath)).filter((each) => each !== basename(haConfPath)))
    warn(
      `warning: the argument file ${JSON.stringify(name)} has no effect: see "trivet up --help" for the settings`,
    );
  // Scripts append to the file, so the last line counts.
  const line = readInput(haConfPath, { groups: true })
    .match(/^[ \t]*[^\s#].*/gm)
    ?.at(-1)
    ?.trim();
  if (line === undefined) return;
  const failureDomain = /^failure-domain=(\d+)$/.exec(line)?.[1];
  if (failureDomain === undefined)
    throw new Error(`failed to read ${haConfPath}: expected "failure-domain=NUMBER"`);
  if (identity.failureDomain !== failureDomain) writeIdentity(dataDir, { ...identity, failureDomain });
}
