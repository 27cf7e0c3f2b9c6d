/** Watches the node's image and manifest folders. A node without them loads none of their code. */
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { NodeContext } from "./context.ts";

/** Call it after a restore has finished, so that the manifests meet the restored objects. */
export async function startFolders({ dataDir, lifecycle, logger }: NodeContext): Promise<void> {
  const { "image-dir": imageDir, "manifest-dir": manifestDir } = readNodeSettings(dataDir);
  if (imageDir === undefined && manifestDir === undefined) return;
  const { watchFolders } = await import("#addons/folders/watcher.ts");
  lifecycle.add("folders", watchFolders({ dataDir, imageDir, manifestDir, clock: systemClock, logger }));
}
