/**
 * Renames images that are stored under a short name such as "app:1", which is how OCI archives were once
 * imported. CRI cannot look up such a name. It also confuses the name with "docker.io/library/app:1", and then starts
 * the wrong image.
 */
import type { Logger } from "#lib/base/ports.ts";
import { stopDaemon } from "../containerd/processes.ts";
import { fullImageName, isImageId, isValidImageName } from "../plan/image-policy.ts";
import { copyName, removeName } from "./ctr.ts";
import { ImageStore } from "./image-store.ts";

/** If two images have the same qualified name, the later import keeps it. */
export async function qualifyShortNames(
  { containerd: dir, containerdSocket: socket }: { containerd: string; containerdSocket: string },
  logger: Logger,
): Promise<void> {
  using store = new ImageStore(socket);
  const records = (await store.records()).sort((a, b) => a.updatedAtMs - b.updatedAtMs);
  const short = records.filter(
    ({ name }) => !isImageId(name) && isValidImageName(name) && fullImageName(name) !== name,
  );
  for (const record of short) {
    const to = fullImageName(record.name);
    const isLatest = records.findLast(({ name }) => fullImageName(name) === to) === record;
    if (isLatest) await copyName(socket, record.name, to);
    await removeName(socket, record.name);
    logger.info(isLatest ? "renamed image" : "removed the short name of a replaced image", {
      name: record.name,
      to,
    });
  }
  // CRI's cache keeps the wrong references. The supervisor restarts containerd, and containers keep running.
  if (short.length > 0) await stopDaemon(dir);
}
