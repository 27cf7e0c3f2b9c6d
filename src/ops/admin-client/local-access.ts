/** Provides the address, administrator credentials and timeouts with which commands call the node on their own host. */
import { existsSync } from "node:fs";
import { NotRunningError } from "#lib/base/errors.ts";
import type { HttpsTransportOptions } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { requireNotPaused } from "#ops/service/pause-mark.ts";

/**
 * The transport's default timeouts are short, to fail over from a dead host. Here there is no other server to try, and
 * a stopped node refuses connections at once, so a silent node is most likely busy.
 */
export const localNodeTimeouts = { connectTimeoutMs: 15_000, pingIntervalMs: 15_000 } as const;

export function readAdminAccess(dataDir: string): HttpsTransportOptions {
  requireNotPaused(dataDir);
  const path = ownKubeconfigPath(dataDir);
  if (!existsSync(path)) throw missingKubeconfigError(dataDir);
  return readKubeconfig(path).transport;
}

/** Explains why the administrator's kubeconfig is not there. Throws if the user may not read the directory. */
export function missingKubeconfigError(dataDir: string): NotRunningError {
  const role = readIdentity(dataDir)?.role;
  if (role === undefined) return new NotRunningError(noNodeMessage(dataDir));
  if (role !== "control-plane") return new NotRunningError(wrongRoleMessage(role));
  return new NotRunningError(`the node's kubeconfig is missing from ${dataDir}: "trivet restart" writes it`);
}

export function noNodeMessage(dataDir: string): string {
  return `there is no node in ${dataDir}: run "trivet up" or "trivet join" first`;
}

export function wrongRoleMessage(role: string): string {
  return `this node is a ${role}: run the command on a control-plane node`;
}
