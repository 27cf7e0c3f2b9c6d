/**
 * Lets a node run on a read-only root. CSI drivers, log collectors and containerd's CNI library hard-code some paths
 * outside the data directory. Each one that is read-only becomes a bind mount of a directory inside it.
 */
import { existsSync, statSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { basename, join } from "node:path";
import { FatalError } from "#lib/base/errors.ts";
import { isMountedDirectory, visibleMountsBelow } from "#lib/host/host-mounts.ts";
import { isOnReadOnlyMount } from "#lib/host/paths.ts";
import { hostKubeletDir } from "#node/kubelet/paths.ts";
import { mount, unmountBelow } from "#node/volumes/mounts.ts";

const fixedPaths = [hostKubeletDir, "/var/lib/cni", "/var/log/pods", "/var/log/containers"];

/** Changes nothing. A mount point cannot be created on a read-only file system. */
export function requireMountPoints(): void {
  const missing = fixedPaths.filter((path) => isOnReadOnlyMount(path) && !existsSync(path));
  if (missing.length > 0)
    throw new FatalError(
      "unsupported",
      `the root file system is read-only, and lacks mount points that a node needs: run "mkdir -p ${missing.join(" ")}" when you build the image`,
    );
}

/** Does nothing on a writable root. The mounts outlast the node's process, as its pods do. */
export async function mountFixedPaths(dataDir: string): Promise<void> {
  for (const path of fixedPaths.filter((each) => isOnReadOnlyMount(each) && existsSync(each))) {
    // A root that has turned read-only under running pods has their volumes here.
    if (visibleMountsBelow(path).length > 0) continue;
    const source = sourceOf(dataDir, path);
    await mkdir(source, { recursive: true, mode: 0o755 });
    // In the peer group of its source, the mount would repeat each volume inside the data directory.
    await mount(["--bind", "--make-private", source, path]);
    await mount(["--make-shared", path]);
  }
}

/** The node's pods must be stopped. A path with a volume that is still mounted stays. */
export async function unmountFixedPaths(dataDir: string): Promise<void> {
  for (const path of fixedPaths.filter(isMountedDirectory)) {
    const [source, target] = [statSync(sourceOf(dataDir, path), { throwIfNoEntry: false }), statSync(path)];
    // The mount also outlasts a data directory that was deleted by hand.
    const isOwn = (source?.dev === target.dev && source.ino === target.ino) || target.nlink === 0;
    if (isOwn && visibleMountsBelow(path).length === 0) await unmountBelow(path);
  }
}

function sourceOf(dataDir: string, path: string): string {
  return join(dataDir, "host-paths", basename(path));
}
