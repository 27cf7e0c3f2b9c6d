/** Implements `trivet lab list`. */
import { contextOf } from "#lab/contexts.ts";
import { loadLabs } from "#lab/inventory.ts";
import { Lab } from "#lab/lab.ts";
import type { HostStatus } from "#lab/lab.ts";
import { formatPublishedPort } from "#lab/published-ports.ts";
import type { CommandContext } from "../shared/context.ts";
import { table } from "../shared/output.ts";
import { requireLabRoot } from "./selection.ts";

export async function labListCommand(context: CommandContext, format: string): Promise<void> {
  requireLabRoot();
  const labs = Array.from(await loadLabs(), ([name, lab]) => {
    const hosts = new Lab(lab).status();
    return {
      name,
      state: stateOf(hosts),
      nodes: hosts.length,
      runningNodes: hosts.filter(({ state }) => state === "running").length,
      subnet: lab.subnet,
      context: lab.kubeconfigOwners && contextOf(lab.dir),
      internet: lab.internet === true,
      ports: lab.ports ?? [],
      directory: lab.dir,
    };
  });
  if (format === "json") return context.print(JSON.stringify({ labs }));
  if (labs.length === 0) return context.progress.line('there is no lab; create one with "trivet lab up"');
  const rows = labs.map((lab) => [
    lab.name,
    lab.state,
    `${lab.runningNodes}/${lab.nodes}`,
    lab.subnet,
    lab.context ?? "-",
    lab.internet ? "yes" : "no",
    lab.ports.map(formatPublishedPort).join(",") || "-",
  ]);
  context.print(table(["NAME", "STATE", "NODES", "SUBNET", "CONTEXT", "INTERNET", "PORTS"], rows, "   "));
}

function stateOf(hosts: readonly HostStatus[]): "running" | "paused" | "stopped" | "degraded" {
  const on = hosts.filter(({ state }) => state !== "off");
  if (on.length === 0) return "stopped";
  if (on.every(({ state }) => state === "paused")) return "paused";
  return hosts.every(({ state }) => state === "running") ? "running" : "degraded";
}
