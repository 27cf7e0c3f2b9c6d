/**
 * Reconciles host port rules. The portmap CNI plugin writes them only when a pod starts, and a firewall reload wipes
 * them, so this file runs the plugin again. It also removes the rules of deleted pods, which would shadow those of a
 * new pod.
 */
import { findCniPlugins } from "#lib/host/paths.ts";
import { type IpFamily, familyOf, ipFamilies } from "#kube/kinds/ip-families.ts";
import { portmapConfig } from "./cni-config.ts";
import { readAttachment, readLeases } from "./cni-state.ts";
import { attemptAll } from "#network/kernel/tools.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { mappedSandboxes, allHostPortRemovals, staleHostPortRemovals } from "./host-port-rules.ts";
import { readIptables } from "#network/kernel/iptables-tool.ts";
import { ProcessError } from "#lib/host/subprocess.ts";

export async function reconcileHostPorts(
  run: Runner,
  cniDataDir: string,
  families: readonly IpFamily[],
): Promise<void> {
  // Read the rules before the leases. A pod gets its address before its rules, so a starting pod is never treated as
  // deleted.
  const tables = await readIptables(run, "nat", families);
  const liveSandboxes = new Set((await readLeases(cniDataDir)).map(({ sandboxId }) => sandboxId));
  const mapped = families.map(
    (family) =>
      new Set(tables.flatMap((table) => (table.family === family ? mappedSandboxes(table.listing) : []))),
  );
  await attemptAll([
    ...tables.map((table) => () => table.change(staleHostPortRemovals(table.listing, liveSandboxes))),
    ...[...liveSandboxes].map(
      (id) => () =>
        restoreHostPorts(
          run,
          id,
          families.filter((_, index) => !mapped[index]!.has(id)),
        ),
    ),
  ]);
}

export async function removeHostPorts(run: Runner): Promise<void> {
  // The plugin creates a chain in both families before it deletes it. If the plugin is interrupted, the chain stays.
  for (const table of await readIptables(run, "nat", ipFamilies))
    await table.change(allHostPortRemovals(table.listing));
}

/** Runs portmap again if the sandbox has a host port in one of the families whose rules are missing. */
async function restoreHostPorts(
  run: Runner,
  sandboxId: string,
  missingFamilies: readonly IpFamily[],
): Promise<void> {
  if (missingFamilies.length === 0) return;
  const attachment = await readAttachment(sandboxId);
  const portMappings = attachment?.capabilityArgs?.portMappings;
  if (
    !attachment ||
    !portMappings?.some(({ HostIP }) => !HostIP || missingFamilies.includes(familyOf(HostIP)))
  )
    return;
  // The plugin accepts a result only in the version of its configuration.
  const { cniVersion } = attachment.result;
  const config = {
    ...portmapConfig,
    cniVersion,
    runtimeConfig: { portMappings },
    prevResult: attachment.result,
  };
  const plugins = findCniPlugins();
  if (plugins === undefined) throw new Error("the CNI plugins are not installed");
  const env = {
    CNI_PATH: plugins,
    CNI_COMMAND: "ADD",
    CNI_CONTAINERID: sandboxId,
    CNI_IFNAME: "eth0",
    // Every plugin requires a network namespace, but portmap never enters it.
    CNI_NETNS: "/nonexistent",
  };
  await run(`${plugins}/portmap`, [], { input: JSON.stringify(config), env }).catch((cause: unknown) => {
    // CNI plugins report errors on stdout.
    const report = cause instanceof ProcessError && cause.result.stdout.trim().slice(-500);
    throw report ? new Error(`portmap failed: ${report}`, { cause }) : cause;
  });
}
