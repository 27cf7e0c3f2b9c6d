/**
 * Makes the volumes of a pod on this node and removes them with it. `prepare` may be called at any
 * time: what is there and right is left alone, so the same call also carries updates of ConfigMaps,
 * Secrets and tokens into running pods.
 */
import { createHash } from "node:crypto";
import { chmod, chown, mkdir, readdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { PodVolume } from "#volumes/node-volumes.ts";
import type { PluginVolumes } from "#volumes/on-demand.ts";
import { needsPlugin } from "#volumes/pod-volumes.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { ignoring } from "#files/pinned.ts";
import { removeTree } from "#files/remove-tree.ts";
import { pageBytesOf } from "../hardware/huge-pages.ts";
import type { AgentPaths } from "../paths.ts";
import type { NodeFacts } from "../plan/field-ref.ts";
import { quantityBytes } from "../plan/quantity.ts";
import { volumeFiles } from "../plan/volume-files.ts";
import type { VolumeFiles } from "../plan/volume-files.ts";
import type { References } from "../references.ts";
import type { AgentMeter } from "../stats/meter.ts";
import type { Tokens } from "../tokens.ts";
import type { Pod } from "../types.ts";
import { writeFilesAtomically } from "./atomic-writer.ts";
import { ensureHostPath } from "#volumes/host-path.ts";
import { ImageVolumes } from "./image-volumes.ts";
import { isMountPoint, mount, mountTmpfs, unmountBelow } from "#volumes/mounts.ts";

type Volume = NonNullable<Pod["spec"]["volumes"]>[number];

/** A volume could not be made. The message is upstream's text for the FailedMount event. */
export class VolumeError extends Error {
  override name = "VolumeError";

  constructor(volume: string, cause: unknown) {
    const text = cause instanceof Error ? cause.message : String(cause);
    super(`MountVolume.SetUp failed for volume ${JSON.stringify(volume)} : ${text}`, { cause });
  }
}

export interface VolumeManagerOptions {
  plugins: PluginVolumes;
  runtime: RuntimeClient;
  paths: AgentPaths;
  references: References;
  tokens: Tokens;
  node: () => NodeFacts;
  meter: AgentMeter;
}

export interface KnownVolume {
  /** Of its pod, and its name there. */
  uid: string;
  name: string;
  plugin: string;
  namespace: string;
  claim: string | undefined;
  /** Undefined until it has been made. */
  path?: string | undefined;
  /** Only plugins' volumes have it. Nothing else may look at their paths, which can hang. */
  usage?: PodVolume["usage"];
}

export class VolumeManager {
  /** These are mounted only when a container needs them, since they may have to be pulled. */
  readonly images: ImageVolumes;
  /** Claims, and inline volumes of CSI, NFS and the like. They are mounted in the background. */
  readonly plugins: PluginVolumes;
  #options: VolumeManagerOptions;
  /** By pod and volume, the digest of what was written: a sync that changes nothing reads no files. */
  #written = new Map<string, Map<string, string>>();
  /** By pod and volume. */
  #known = new Map<string, Map<string, KnownVolume>>();

  constructor(options: VolumeManagerOptions) {
    this.#options = options;
    this.plugins = options.plugins;
    this.images = new ImageVolumes(options.runtime, options.paths);
  }

  /** Once per node start: the place for secrets, in memory only. */
  async start(): Promise<void> {
    const { paths } = this.#options;
    await mkdir(paths.pods, { recursive: true, mode: 0o750 });
    await mkdir(paths.memory, { recursive: true });
    if (!(await isMountPoint(paths.memory))) await mountTmpfs(paths.memory, undefined, "0750");
    // Files below have the modes that containers need: only these two keep the machine's users out.
    for (const directory of [paths.pods, paths.memory]) await chmod(directory, 0o750);
    await this.plugins.start();
  }

  /**
   * Host paths by volume name. Rejects with the first VolumeError, but only after all volumes had their
   * turn: a ConfigMap that was deleted must not let the token of a running pod expire.
   * Of plugins' volumes it has those that are there.
   */
  async prepare(pod: Pod, podIps: readonly string[]): Promise<Map<string, string>> {
    const result = new Map<string, string>();
    if (pod.spec.volumes === undefined) return result;
    let failure: VolumeError | undefined;
    for (const { name, path } of this.plugins.list(pod.metadata.uid)) if (path) result.set(name, path);
    for (const volume of pod.spec.volumes.filter((each) => !needsPlugin(each))) {
      const known = this.#known
        .getOrInsert(pod.metadata.uid ?? "", new Map())
        .getOrInsertComputed(volume.name, () => describe(pod, volume));
      const end = this.#options.meter.volumeMount(known.plugin);
      try {
        const path = await this.#prepareOne(pod, volume, podIps);
        if (known.path === undefined) end(false);
        result.set(volume.name, (known.path = path));
      } catch (error) {
        end(true);
        failure ??= new VolumeError(volume.name, error);
      }
    }
    if (failure) throw failure;
    return result;
  }

  known(): KnownVolume[] {
    return [...this.#known.values().flatMap((volumes) => volumes.values()), ...this.plugins.list()];
  }

  /** Removes everything of the pod but its logs. What the pod only borrowed (hostPath) stays. */
  async remove(uid: string): Promise<void> {
    const { paths } = this.#options;
    this.#written.delete(uid);
    this.#known.delete(uid);
    // Secrets, and what takes room, don't wait for a driver.
    for (const directory of [paths.subPaths(uid), paths.podMemory(uid), paths.volume(uid, "empty-dir", "")]) {
      await unmountBelow(directory);
      await removeTree(directory);
    }
    await this.plugins.release(uid, "all");
    await unmountBelow(paths.pod(uid));
    await this.images.release(uid);
    await removeTree(paths.pod(uid));
  }

  /** Of a pod whose containers have ended, those that may be given to another node. They come back if it starts again. */
  async surrender(uid: string): Promise<void> {
    await unmountBelow(this.#options.paths.subPaths(uid));
    await this.plugins.release(uid, "attached");
  }

  /** Uids that still have something on this node's disk. */
  async leftovers(): Promise<string[]> {
    const { pods, memory } = this.#options.paths;
    return [...new Set([...(await readdir(pods)), ...(await readdir(memory)), ...this.plugins.users()])];
  }

  async #prepareOne(pod: Pod, volume: Volume, podIps: readonly string[]): Promise<string> {
    const { paths } = this.#options;
    const uid = pod.metadata.uid ?? "";
    const group = pod.spec.securityContext?.fsGroup;
    if (volume.emptyDir) return this.#emptyDir(pod, volume);
    if (volume.image) return this.images.path(uid, volume.name);
    if (volume.hostPath) return ensureHostPath(volume.hostPath.path, volume.hostPath.type);
    const directory =
      volume.configMap || volume.downwardAPI
        ? paths.volume(uid, volume.configMap ? "configmap" : "downward-api", volume.name)
        : join(paths.podMemory(uid), volume.name);
    await this.#writeFiles(pod, volume, podIps, directory, group);
    return directory;
  }

  async #emptyDir(pod: Pod, volume: Volume): Promise<string> {
    const directory = this.#options.paths.volume(pod.metadata.uid ?? "", "empty-dir", volume.name);
    // Mode 0 says that it is not finished, also to the next agent.
    await mkdir(dirname(directory), { recursive: true });
    await mkdir(directory, 0).catch(ignoring("EEXIST"));
    // After a reboot the directory is there, but its tmpfs is not.
    const { medium = "", sizeLimit } = volume.emptyDir ?? {};
    const needsMount = /^(Memory$|HugePages)/.test(medium) && !(await isMountPoint(directory));
    if (needsMount && medium === "Memory") await mountTmpfs(directory, quantityBytes(sizeLimit), "0");
    else if (needsMount)
      await mount([
        "-t",
        "hugetlbfs",
        "-o",
        `mode=0,pagesize=${pageBytesOf(pod, medium)}`,
        "nodev",
        directory,
      ]);
    if (((await stat(directory)).mode & 0o777) !== 0) return directory;
    const group = pod.spec.securityContext?.fsGroup;
    if (group !== undefined) await chown(directory, -1, group);
    await chmod(directory, group === undefined ? 0o777 : 0o2777);
    return directory;
  }

  async #writeFiles(
    pod: Pod,
    volume: Volume,
    podIps: readonly string[],
    directory: string,
    group: number | undefined,
  ): Promise<void> {
    const { references, tokens, node } = this.#options;
    const namespace = pod.metadata.namespace ?? "";
    for (const source of volume.projected?.sources ?? [])
      if (source.serviceAccountToken) await tokens.get(pod, source.serviceAccountToken);
    const files = volumeFiles(volume, {
      pod,
      podIps,
      node: node(),
      configMap: (name) => references.configMap(namespace, name),
      secret: (name) => references.secret(namespace, name),
      token: (source) => tokens.known(pod, source) ?? "",
    });
    const written = this.#written.getOrInsert(pod.metadata.uid ?? "", new Map());
    const digest = digestOf(files);
    if (written.get(volume.name) === digest && (await exists(join(directory, "..data")))) return;
    written.delete(volume.name);
    await writeFilesAtomically(directory, files, group);
    written.set(volume.name, digest);
  }
}

function sourceOf(volume: Volume): string {
  return Object.keys(volume).find((key) => key !== "name") ?? "unknown";
}

/** Upstream's names for its plugins, where they aren't the field's. */
const plugins: Readonly<Record<string, string>> = {
  configMap: "configmap",
  downwardAPI: "downward-api",
  emptyDir: "empty-dir",
  hostPath: "host-path",
};

function describe(pod: Pod, volume: Volume): KnownVolume {
  const { uid = "", namespace = "" } = pod.metadata;
  const plugin = `kubernetes.io/${plugins[sourceOf(volume)] ?? sourceOf(volume)}`;
  return { uid, name: volume.name, plugin, namespace, claim: undefined };
}

function digestOf(files: VolumeFiles): string {
  const hash = createHash("sha256");
  for (const [path, { data, ...rights }] of files)
    hash.update(JSON.stringify([path, rights, data.length])).update(data);
  return hash.digest("base64");
}

async function exists(path: string): Promise<boolean> {
  return (await stat(path).catch(ignoring("ENOENT", "ENOTDIR", "ELOOP", "ENAMETOOLONG"))) !== undefined;
}
