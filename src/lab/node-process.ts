/**
 * Finds the processes of a simulated host of `trivet lab` from outside that host. Their PID files are of no use there,
 * because the host has its own PID namespace.
 */
import { commandLineOf } from "#lib/host/processes.ts";
import { processesOutsideContainers } from "./cgroups.ts";
import { identifyProcess } from "./processes.ts";
import type { ProcessId } from "./processes.ts";

/** A node runs from a bundle, or else from the source. */
export function findNodeProcess(labId: string, host: string): ProcessId | undefined {
  return findProcess(labId, host, /\/(src\/main\/trivet\.[jt]s|trivet\.mjs) serve\b/);
}

export function findContainerd(labId: string, host: string): ProcessId | undefined {
  return findProcess(labId, host, /^(\S*\/)?containerd --config/);
}

/** Returns the first process outside containers whose command line matches the pattern. */
export function findProcess(labId: string, host: string, pattern: RegExp): ProcessId | undefined {
  const pid = processesOutsideContainers(labId, host).find((each) =>
    pattern.test(commandLineOf(each).join(" ")),
  );
  return pid === undefined ? undefined : identifyProcess(pid);
}
