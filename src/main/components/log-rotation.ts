/** Bounds the logs in the data directory: containerd's, and the node's own on a host without systemd. */
import { join } from "node:path";
import { nodePaths } from "#cluster/state/paths.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { rotateLog } from "#lib/host/rotate-log.ts";

const maxBytes = 2 * 2 ** 20;
const intervalMs = 60_000;

export function startLogRotation(dataDir: string, logger: Logger): void {
  const paths = [join(dataDir, "trivet.log"), join(nodePaths(dataDir).containerd, "containerd.log")];
  setInterval(() => {
    for (const path of paths)
      try {
        rotateLog(path, maxBytes);
      } catch (error) {
        logger.warn("failed to rotate a log", { path, error: errorMessage(error) });
      }
  }, intervalMs).unref();
}
