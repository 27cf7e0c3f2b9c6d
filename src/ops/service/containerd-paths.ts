/**
 * Makes the node's containerd reachable at the standard socket and content paths. Another containerd or Docker may be
 * installed at any time, which determines the design:
 * - A starting containerd unlinks the socket path, and exits if that fails. The socket is therefore a link and not a
 *   mount. It is relative and stays within /run/containerd, so that it also resolves in a pod that mounts that directory.
 * - A containerd deletes all blobs that it does not know, so the blobs are mounted read-only.
 * - A dockerd without `--containerd` uses whatever is at the socket path.
 *
 * The node gives up both paths when such software appears. It holds them only while it runs and can notice that.
 */
import { existsSync, globSync, lstatSync, readlinkSync, rmSync, statSync, symlinkSync, watch } from "node:fs";
import { chmod, mkdir, rm, rmdir } from "node:fs/promises";
import { basename, dirname, join, relative } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import type { Logger } from "#lib/base/ports.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { isMountedDirectory } from "#lib/host/host-mounts.ts";
import { isOnReadOnlyMount, labWatchdogPath, systemDirectories } from "#lib/host/paths.ts";
import { isListening } from "#node/kubelet/containerd/processes.ts";
import { mount, removeWithMounts, unmountBelow } from "#node/volumes/mounts.ts";
import { startsAtBoot, unitName } from "./systemd-units.ts";

export const standardSocket = "/run/containerd/containerd.sock";
export const standardContent = "/var/lib/containerd/io.containerd.content.v1.content";

const standardBlobs = join(standardContent, "blobs");
const dockerPaths = [...systemDirectories.map((each) => join(each, "dockerd")), "/var/snap/docker"];

export class StandardContainerdPaths {
  /** For the pods' /dev/shm mounts. Monitoring agents skip the mounts below /run/containerd. */
  readonly sandboxStateDir: string;
  readonly #dir: string;
  readonly #runDir: string;
  /** A mount of containerd's directory. A mount of the socket itself would not outlast a restart of containerd. */
  readonly #view: string;
  readonly #linkTarget: string;
  readonly #blobs: string;
  /** Names the outermost directory that the node created for `standardBlobs`. */
  readonly #record: string;
  readonly #watchers: { close(): void }[] = [];
  #releasing: Promise<void> | undefined;

  constructor({ dataDir, containerd, containerdSocket }: NodePaths) {
    this.#dir = containerd;
    this.#runDir = join(dirname(standardSocket), unitName(dataDir));
    this.sandboxStateDir = join(this.#runDir, "sandboxes");
    this.#view = join(this.#runDir, "private", "containerd");
    this.#linkTarget = relative(dirname(standardSocket), join(this.#view, basename(containerdSocket)));
    this.#blobs = join(containerd, "root", basename(standardContent), "blobs");
    this.#record = join(containerd, "created-directory");
  }

  get hasSocket(): boolean {
    return socketLinkTarget() === this.#linkTarget;
  }

  get hasContent(): boolean {
    return isMountOf(this.#blobs, standardBlobs);
  }

  /**
   * Takes the paths that are free. A lost path is not taken again, because that would race with the other containerd's
   * start. `onOtherContainerd` runs whenever one starts or stops.
   */
  async claim(logger: Logger, onOtherContainerd: () => void): Promise<void> {
    const release = (): void => {
      this.#release().catch((error: unknown) =>
        logger.warn("failed to release containerd's standard paths", { error: String(error) }),
      );
    };
    const yieldIfOwned = (): void => {
      if (!this.hasSocket || isDockerInstalled()) release();
    };
    await mkdir(this.#runDir, { recursive: true, mode: 0o711 });
    const owner = await this.findSocketOwner();
    if (owner === undefined) {
      await this.#linkSocket();
      await this.#mountBlobs();
      for (const path of dockerPaths) this.#watch(path, yieldIfOwned);
    } else {
      logger.info("containerd's standard paths are not available", { reason: owner });
      await this.#release();
    }
    this.#watch(standardSocket, () => {
      yieldIfOwned();
      onOtherContainerd();
    });
    yieldIfOwned();
  }

  /** Returns why the socket path belongs to other software, or undefined. */
  async findSocketOwner(): Promise<string | undefined> {
    if (isDockerInstalled()) return "Docker is installed";
    if (existsSync("/run/systemd/system") && startsAtBoot("containerd.service"))
      return "containerd.service is enabled";
    const found = lstatSync(standardSocket, { throwIfNoEntry: false });
    if (found === undefined || this.hasSocket) return undefined;
    if (await isListening(standardSocket)) return "another containerd is listening there";
    const isAbandoned = found.isSocket() || socketLinkTarget()?.startsWith("trivet");
    return isAbandoned ? undefined : "another file has that path";
  }

  /** Gives up the standard paths. Running containers keep what they have mounted. */
  async close(): Promise<void> {
    for (const watcher of this.#watchers.splice(0)) watcher.close();
    await this.#release();
  }

  /** Also removes the last mount that keeps the data directory's disk in use. */
  async unmount(): Promise<void> {
    await this.close();
    await unmountBelow(this.#view);
  }

  /** Also removes the directories that the node created. Its pods must be stopped. */
  async remove(): Promise<void> {
    await this.unmount();
    await removeWithMounts(this.#runDir);
    const created = readIfExists(this.#record);
    if (!created) return;
    for (let path = standardBlobs; path.length >= created.length; path = dirname(path))
      await rmdir(path).catch(ignoreErrorCodes("ENOENT", "ENOTEMPTY", "EBUSY"));
    await rm(this.#record);
  }

  async #linkSocket(): Promise<void> {
    // The mode admits the same users as the socket's: root and its group.
    await mkdir(this.#view, { recursive: true, mode: 0o710 });
    await bindReadOnly(this.#dir, this.#view);
    if (this.hasSocket || (await isListening(standardSocket))) return;
    rmSync(standardSocket, { force: true });
    symlinkSync(this.#linkTarget, standardSocket);
  }

  async #mountBlobs(): Promise<void> {
    if (this.hasContent || hasStandardBlobs() || lacksStandardBlobs()) return;
    await mkdir(this.#blobs, { recursive: true });
    // The data directory's mode no longer hides private images from other users.
    await chmod(this.#blobs, 0o750);
    const created = await mkdir(standardBlobs, { recursive: true, mode: 0o711 });
    if (created !== undefined) await writeFileAtomic(this.#record, created);
    await bindReadOnly(this.#blobs, standardBlobs);
  }

  async #release(): Promise<void> {
    const { hasSocket } = this;
    if (hasSocket) rmSync(standardSocket, { force: true });
    // The mount also outlasts a data directory that was deleted by hand.
    const isOrphaned = hasSocket && statSync(standardBlobs, { throwIfNoEntry: false })?.nlink === 0;
    if (this.hasContent || isOrphaned)
      this.#releasing ??= unmountBelow(standardBlobs).finally(() => (this.#releasing = undefined));
    await this.#releasing;
  }

  #watch(path: string, onChange: () => void): void {
    if (!existsSync(dirname(path))) return;
    const watcher = watch(dirname(path), (_, name) => name === basename(path) && onChange());
    this.#watchers.push(watcher.on("error", onChange));
  }
}

export function hasStandardBlobs(): boolean {
  return globSync("*/*", { cwd: standardBlobs }).length > 0;
}

/** On a read-only root, only the image can provide the mount point. */
export function lacksStandardBlobs(): boolean {
  return !existsSync(standardBlobs) && isOnReadOnlyMount(standardBlobs);
}

/** A lab host sees the machine's binaries, but does not run its services. */
export function isDockerInstalled(): boolean {
  return !existsSync(labWatchdogPath) && dockerPaths.some((path) => existsSync(path));
}

function socketLinkTarget(): string | undefined {
  try {
    return readlinkSync(standardSocket);
  } catch (error) {
    return ignoreErrorCodes("ENOENT", "EINVAL")(error);
  }
}

/** The mount is private, so that the containers' mounts do not appear a second time. */
async function bindReadOnly(source: string, target: string): Promise<void> {
  if (isMountOf(source, target)) return;
  await unmountBelow(target);
  await mount(["--bind", "--read-only", "--make-private", source, target]);
}

function isMountOf(source: string, target: string): boolean {
  if (!existsSync(source) || !isMountedDirectory(target)) return false;
  const [one, other] = [statSync(source), statSync(target)];
  return one.dev === other.dev && one.ino === other.ino;
}
