/** Ends a process that envtest has started. */

/** The script records the PID, because the parent may exit while Node.js starts. */
const parentPid = Number(process.env["TRIVET_PARENT_PID"] ?? process.ppid);
const pollIntervalMs = 500;

/**
 * Resolves on a signal, or when the test binary is gone. envtest starts each server in its own process group, so a
 * panic, a timeout or Ctrl-C would otherwise leave it running.
 */
export function untilStopped(): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => resolve());
    setInterval(() => process.ppid === parentPid || resolve(), pollIntervalMs).unref();
    // A pipe to the test binary breaks when that exits.
    for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);
  });
}
