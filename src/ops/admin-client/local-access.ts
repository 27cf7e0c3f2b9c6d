/** Provides the address, administrator credentials and timeouts with which commands call the node on their own host. */
import { existsSync } from "node:fs";
import { NotRunningError } from "#lib/base/errors.ts";
import type { HttpsTransportOptions } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";

/**
 * The transport's default timeouts are short, to fail over from a dead host. Here there is no other server to try, and
 * a stopped node refuses connections at once, so a silent node is most likely busy.
 */
export const localNodeTimeouts = { connectTimeoutMs: 15_000, pingIntervalMs: 15_000 } as const;

export function readAdminAccess(dataDir: string): HttpsTransportOptions {
  const path = ownKubeconfigPath(dataDir);
  if (!existsSync(path))
    throw new NotRunningError(`there is no node in ${dataDir}: run "trivet up" or "trivet join" first`);
  return readKubeconfig(path).transport;
}
