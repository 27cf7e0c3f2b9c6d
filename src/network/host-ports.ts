/**
 * The CNI plugin portmap writes a pod's host ports once, when the pod starts, and a firewall's reload wipes them. This has
 * the plugin write them again, and removes those that a pod left behind, which would hide its successor's.
 */
import { findCniPlugins } from "#client/host-paths.ts";
import { portmapConfig } from "./cni-config.ts";
import { readAttachment, readLeases } from "./cni-state.ts";
import { attemptAll } from "./command.ts";
import type { RunCommand } from "./command.ts";
import { mappedSandboxes, withoutHostPorts, withoutOtherSandboxes } from "./host-port-rules.ts";
import { readIptables, readTable } from "./iptables-tool.ts";

export async function reconcileHostPorts(run: RunCommand, cniDataDir: string): Promise<void> {
  // Rules first: a pod has its address before its rules, so one that is just starting is never taken for gone.
  const tables = await readIptables(run, "nat");
  const living = new Set((await readLeases(cniDataDir)).map(({ sandboxId }) => sandboxId));
  const mapped = new Set(tables.flatMap(({ listing }) => mappedSandboxes(listing)));
  await attemptAll([
    ...tables.map((table) => () => table.change(withoutOtherSandboxes(table.listing, living))),
    ...[...living].filter((id) => !mapped.has(id)).map((id) => () => mapAgain(run, id)),
  ]);
}

export async function removeHostPorts(run: RunCommand): Promise<void> {
  for (const table of await readIptables(run, "nat")) await table.change(withoutHostPorts(table.listing));
  // To delete a chain the plugin first makes it, for IPv6 too. When it is cut off in between, the chain stays.
  for (const table of await readTable(run, "ip6tables", "nat"))
    await table.change(withoutHostPorts(table.listing));
}

async function mapAgain(run: RunCommand, sandboxId: string): Promise<void> {
  const attachment = await readAttachment(sandboxId);
  const portMappings = attachment?.capabilityArgs?.portMappings;
  if (!attachment || !portMappings?.length) return;
  const config = { ...portmapConfig, runtimeConfig: { portMappings }, prevResult: attachment.result };
  const plugins = findCniPlugins();
  if (plugins === undefined) throw new Error("the CNI plugins are not installed");
  await run(`${plugins}/portmap`, [], JSON.stringify(config), {
    CNI_PATH: plugins,
    CNI_COMMAND: "ADD",
    CNI_CONTAINERID: sandboxId,
    CNI_IFNAME: "eth0",
    // Every plugin demands the pod's namespace, but this one never enters it.
    CNI_NETNS: "/nonexistent",
  });
}
