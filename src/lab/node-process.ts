/** Finds the node of a host from outside, where the id in its pid file means another process. */
import { commandLineOf } from "#client/host-processes.ts";
import { processesOutsideContainers } from "./cgroups.ts";
import { identify } from "./processes.ts";
import type { ProcessId } from "./processes.ts";

export function findNodeProcess(labId: string, host: string): ProcessId | undefined {
  const pid = processesOutsideContainers(labId, host).find((each) =>
    /\/src\/main\/trivet\.[jt]s serve\b/.test(commandLineOf(each).join(" ")),
  );
  return pid === undefined ? undefined : identify(pid);
}
