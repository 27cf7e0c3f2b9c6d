/**
 * Simulates a hardware watchdog for a host of `trivet lab`, which is a set of Linux namespaces. A shell outside the
 * host reads timeouts from a FIFO in the host, and resets the host when one expires. The host's init process holds the
 * FIFO open, so the shell exits with the host and need not be tracked.
 */
import { open } from "node:fs/promises";
import { join } from "node:path";

import { labWatchdogPath } from "#lib/host/paths.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ProcessId } from "./processes.ts";

/**
 * A line for the host's boot script. The FIFO stays open only for writing, so that a node can detect a missing reader.
 */
export const createWatchdogPipeScript = `mkfifo -m 600 ${labWatchdogPath}; exec 4<>${labWatchdogPath} 3>${labWatchdogPath} 4<&-`;

export async function startWatchdog(labDir: string, hostName: string, init: ProcessId): Promise<void> {
  await using pipe = await open(`/proc/${init.pid}/root${labWatchdogPath}`, "r");
  await using log = await open(join(labDir, "watchdog.log"), "a");
  const reset = [process.execPath, join(import.meta.dirname, "watchdog-process.ts"), labDir, hostName];
  const child = await startProcess(
    "bash",
    [join(import.meta.dirname, "watchdog.sh"), String(init.pid), ...reset],
    {
      detached: true,
      stdio: [pipe.fd, log.fd, log.fd],
    },
  );
  child.unref();
}
