/**
 * Chooses the snapshotter in which containerd stores image layers and container file systems. The kernel cannot put a
 * writable overlay on every file system: overlayfs itself, NFS, most FUSE file systems and ZFS before 2.2 are examples.
 * The native snapshotter works on all of them, but each layer and container is a full copy of its parent.
 */
import { existsSync, globSync } from "node:fs";
import { mkdir, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "#lib/base/ports.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { hasExitCode, run } from "#lib/host/subprocess.ts";

export type Snapshotter = "overlayfs" | "native";

/** The file contains the reason for the choice. */
const nativeMarker = "use-native-snapshotter";
const overlayMagic = 0x794c7630;
const refusedExitCode = 100;

/** Some file systems accept the mount, and then fail to hide a renamed or deleted file of the lower layer. */
const overlayProbe = `mount -t overlay -o "lowerdir=$0/lower,upperdir=$0/upper,workdir=$0/work" overlay "$0/merged" &&
  mv "$0/merged/old" "$0/merged/new" && test "$(ls "$0/merged")" = new || exit ${refusedExitCode}`;

/** `dir` is containerd's directory. */
export function snapshotterOf(dir: string): Snapshotter {
  return existsSync(join(dir, nativeMarker)) ? "native" : "overlayfs";
}

/**
 * Must be called before containerd starts. A node keeps its snapshotter, because its containers are stored there. The
 * exception is state on overlayfs, from which the overlayfs snapshotter cannot have started a container.
 */
export async function chooseSnapshotter(dir: string, logger: Logger): Promise<void> {
  if (snapshotterOf(dir) === "native") return;
  const root = join(dir, "root");
  if (existsSync(root) && (await statfs(root)).type !== overlayMagic) return;
  await mkdir(dir, { recursive: true, mode: 0o711 });
  const reason = await probeOverlay(join(dir, "overlay-probe"));
  if (reason === undefined) return;
  await writeFileAtomic(join(dir, nativeMarker), `${reason}\n`);
  logger.warn("overlayfs does not work in the data directory; using the native snapshotter", { reason });
}

/** The native snapshotter never removes what an interrupted copy or removal leaves. containerd must not be running. */
export async function removePartialCopies(dir: string): Promise<void> {
  if (snapshotterOf(dir) !== "native") return;
  const cwd = join(dir, "root/io.containerd.snapshotter.v1.native/snapshots");
  for (const name of globSync(["new-*", "rm-*"], { cwd })) await removeTree(join(cwd, name));
}

/** Resolves to the reason why an overlay does not work. Rejects if the probe itself fails, for example on a full disk. */
async function probeOverlay(scratch: string): Promise<string | undefined> {
  await removeTree(scratch);
  try {
    for (const name of ["lower", "upper", "work", "merged"])
      await mkdir(join(scratch, name), { recursive: true });
    await writeFile(join(scratch, "lower/old"), "");
    await run("unshare", ["--mount", "/bin/sh", "-c", overlayProbe, scratch]);
    return undefined;
  } catch (error) {
    if (hasExitCode(error, refusedExitCode)) return error.message;
    throw error;
  } finally {
    await removeTree(scratch);
  }
}
