/** Reads the distribution's settings from one of its nodes, and applies the imported ones to the new node. */
import { dirname, join } from "node:path";
import { stringify } from "yaml";
import { writeFileAtomicSync } from "#lib/host/files.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { HostError } from "#migration/hosts/host.ts";
import type { Host } from "#migration/hosts/host.ts";
import { readFiles, readTimeZone } from "#migration/hosts/settings-files.ts";
import type { Problem } from "#migration/plan/plan.ts";
import { settingsPatterns, sortSettings } from "#migration/plan/settings.ts";
import { defaultConfigPath } from "#ops/config/settings.ts";
import type { MigrationState } from "./state.ts";

const kubeletConfigPath = join(dirname(defaultConfigPath), "migrated-kubelet.yaml");

/** Records the imported settings in `state`, and returns what is lost. */
export async function surveySettings(
  state: MigrationState,
  nodes: readonly KubeObject[],
  host: Host | undefined,
): Promise<Problem[]> {
  const { distribution, isSameMachine } = state;
  if (distribution === "kubernetes" || host === undefined) return [];
  const unreachable: Problem[] = [];
  let files = new Map<string, string>();
  try {
    files = await readFiles(host, settingsPatterns[distribution]);
    state.timeZone = await readTimeZone(host);
  } catch (error) {
    if (!(error instanceof HostError)) throw error;
    const cause = `The source's configuration files were not read: ${error.message}`;
    unreachable.push({ objects: [], cause, remedy: "Compare them with Trivet's settings yourself." });
  }
  const { imported, problems } = sortSettings({
    distribution,
    files,
    nodes,
    isSameMachine,
    environment: process.env,
  });
  state.imported = imported;
  return [...unreachable, ...problems];
}

export function describeImported({ imported }: MigrationState): string[] {
  return [
    ...Object.entries(imported?.flags ?? {}).map(([name, values]) => `${name}: ${values.join(", ")}`),
    ...Object.entries(imported?.kubelet ?? {}).map(
      ([name, value]) => `${name}: ${String(value)}, in ${kubeletConfigPath}`,
    ),
  ];
}

/** Returns the flags of `trivet up` that `configured` does not override. Unless `dryRun`, writes the kubelet's file. */
export function importedFlags(
  { imported }: MigrationState,
  configured: object,
  dryRun: boolean,
): Record<string, string[]> {
  const flags = Object.entries(imported?.flags ?? {}).filter(([name]) => !(name in configured));
  if (!dryRun && !("kubelet-config" in configured) && Object.keys(imported?.kubelet ?? {}).length > 0) {
    const header = { apiVersion: "kubelet.config.k8s.io/v1beta1", kind: "KubeletConfiguration" };
    writeFileAtomicSync(kubeletConfigPath, stringify({ ...header, ...imported?.kubelet }));
    flags.push(["kubelet-config", [kubeletConfigPath]]);
  }
  return Object.fromEntries(flags);
}
