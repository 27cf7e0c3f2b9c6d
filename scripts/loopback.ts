/**
 * A network of loopback alone, for programs that call addresses by themselves: an API server with a stored webhook or
 * APIService dials the Service's address, which the machine would route out.
 */
import assert from "node:assert/strict";
import { networkInterfaces } from "node:os";

export function hasLoopbackAlone(): boolean {
  return Object.keys(networkInterfaces()).join() === "lo";
}

/**
 * Returns at once where there is loopback alone. Else the program begins anew in such a network namespace, with its
 * pid, arguments and standard streams; so call it before anything else is done. Servers and their clients are then
 * in there together, and nothing between them bends a measurement.
 */
export function keepToLoopback(): void {
  if (hasLoopbackAlone()) return;
  assert.ok(process.execve !== undefined, "network namespaces need Linux");
  const unshare = ["unshare", "--net", ...(process.getuid?.() === 0 ? [] : ["--map-root-user"])];
  const withLoopback = ["sh", "-ec", 'ip link set lo up; exec "$@"', "sh"];
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  process.execve("/usr/bin/env", ["env", ...unshare, ...withLoopback, ...self], process.env);
}
