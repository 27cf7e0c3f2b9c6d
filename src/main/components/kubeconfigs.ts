/** Keeps the admin kubeconfig, and its copies in home directories, in step with the node's certificates. */
import { existsSync, rmSync } from "node:fs";
import { outdatedCopiesMark, writeKubeconfig } from "#cluster/api-access/kubeconfig.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { ControlPlaneContext } from "./context.ts";

/** A home directory that hangs must not hold up a rotation. */
const copiesTimeoutMs = 5000;

/** Writes the kubeconfig synchronously. The promise is for the copies, and never rejects. */
export function maintainKubeconfigs(
  { dataDir, currentPki, logger }: Pick<ControlPlaneContext, "dataDir" | "currentPki" | "logger">,
  server: string,
): Promise<void> {
  const mark = outdatedCopiesMark(dataDir);
  let refreshing = Promise.resolve();
  async function refreshCopies(): Promise<void> {
    if (!existsSync(mark)) return;
    const { pki } = currentPki;
    const { refreshKubeconfigs } = await import("#ops/admin-client/refresh-kubeconfigs.ts");
    await refreshKubeconfigs(dataDir, [], (detail) => logger.warn(detail));
    if (pki === currentPki.pki) rmSync(mark, { force: true });
  }
  function update(): Promise<void> {
    writeKubeconfig(dataDir, server, currentPki.pki);
    refreshing = refreshing
      .then(refreshCopies)
      .catch((error: unknown) =>
        logger.warn("failed to update the kubeconfig's copies", { error: errorMessage(error) }),
      );
    return withTimeout(refreshing, copiesTimeoutMs);
  }
  currentPki.onChange(update);
  return update();
}
