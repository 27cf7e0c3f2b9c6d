/** Finds the images that only this node's containerd has, and keeps them through a reset, which deletes its store. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { errorMessage, NotRunningError } from "#lib/base/errors.ts";
import { imageSharingPaths, nodePaths } from "#cluster/state/paths.ts";
import { findDaemon } from "#node/kubelet/containerd/processes.ts";
import { LocalImages } from "#node/kubelet/image-sharing/local-images.ts";
import { preserveImage } from "#node/kubelet/image-sharing/staging.ts";
import { imageRoots, pulledBlobs } from "#node/kubelet/images/ctr.ts";
import { isUserImageName } from "./images.ts";

/** Returns the names that were imported into containerd, and that `shared-images` lacks. Rejects if containerd is down. */
export async function listUnsharedImports(dataDir: string): Promise<string[]> {
  const { containerd, containerdSocket, sharedImages } = nodePaths(dataDir);
  if (!existsSync(join(containerd, "root"))) return [];
  if (findDaemon(containerd) === undefined) throw new NotRunningError("containerd is not running");
  const records = new LocalImages(sharedImages).all().filter(({ stage }) => stage !== "retired");
  const candidates = [...(await imageRoots(containerdSocket))].filter(
    ([name, { digest }]) =>
      isUserImageName(name) &&
      !records.some(({ image }) => image.name === name && image.root.digest === digest),
  );
  const pulled = candidates.length > 0 ? await pulledBlobs(containerdSocket) : new Map();
  return candidates.flatMap(([name, { digest }]) => (pulled.has(digest) ? [] : name));
}

/** Returns false if containerd is down, which the check of last copies has reported. */
export async function hasUnsharedImports(dataDir: string): Promise<boolean> {
  return (
    findDaemon(nodePaths(dataDir).containerd) !== undefined && (await listUnsharedImports(dataDir)).length > 0
  );
}

/** Adds the unshared imports of a stopped node to `shared-images`, from which the next node installs them. */
export async function preserveUnsharedImports(dataDir: string): Promise<void> {
  const paths = nodePaths(dataDir);
  for (const name of await listUnsharedImports(dataDir))
    await preserveImage(imageSharingPaths(paths, ""), name).catch((cause: unknown) => {
      throw new Error(
        `failed to keep image ${name}: ${errorMessage(cause)}; remove it with "trivet ctr images remove", and try again`,
        { cause },
      );
    });
}
