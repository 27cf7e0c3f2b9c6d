/** Keeps the admin kubeconfig, and its copies in home directories, in step with the node's certificates and the cluster's name. */
import { existsSync, rmSync } from "node:fs";
import { outdatedCopiesMark, writeKubeconfig } from "#cluster/api-access/kubeconfig.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { ControlPlaneContext } from "./context.ts";

/** A home directory that hangs must not hold up a rotation. */
const copiesTimeoutMs = 5000;

/** Writes the kubeconfig synchronously. The promise is for the copies, and never rejects. */
export type UpdateKubeconfigs = (clusterName?: string) => Promise<void>;

/** Follows the node's certificates. Call the result once at the start, and with each new name of the cluster. */
export function maintainKubeconfigs(
  { dataDir, currentPki, logger }: Pick<ControlPlaneContext, "dataDir" | "currentPki" | "logger">,
  server: string,
): UpdateKubeconfigs {
  const mark = outdatedCopiesMark(dataDir);
  let updates = 0;
  let name: string | undefined;
  let refreshing = Promise.resolve();
  async function refreshCopies(): Promise<void> {
    if (!existsSync(mark)) return;
    const before = updates;
    const { refreshKubeconfigs } = await import("#ops/admin-client/refresh-kubeconfigs.ts");
    await refreshKubeconfigs(dataDir, [], (detail) => logger.warn(detail));
    if (updates === before) rmSync(mark, { force: true });
  }
  function update(clusterName?: string): Promise<void> {
    name = clusterName ?? name;
    writeKubeconfig(dataDir, server, currentPki.pki, name);
    updates++;
    refreshing = refreshing
      .then(refreshCopies)
      .catch((error: unknown) =>
        logger.warn("failed to update the kubeconfig's copies", { error: errorMessage(error) }),
      );
    return withTimeout(refreshing, copiesTimeoutMs);
  }
  currentPki.onChange(() => update());
  return update;
}
