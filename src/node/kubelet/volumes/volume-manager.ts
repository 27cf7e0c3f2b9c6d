/**
 * Sets up a pod's volumes and removes them with the pod. `prepare` is idempotent, so the same call also propagates
 * updates of ConfigMaps, Secrets, tokens and certificates to running pods.
 */
import { createHash } from "node:crypto";
import { chmod, mkdir, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import type { PodVolume, ReleaseScope } from "#node/volumes/node-volumes.ts";
import type { PluginVolumes } from "#node/volumes/on-demand.ts";
import { certificateCountOf, needsPlugin, usedVolumesOf } from "#node/volumes/pod-volumes.ts";
import type { PodCertificates, PodCertificatesOptions } from "../certificates/pod-certificates.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import type { AgentPaths } from "../paths.ts";
import { ContainerConfigError } from "../plan/environment.ts";
import type { NodeFacts } from "../plan/field-ref.ts";
import { isApiBackedVolume, volumeFiles } from "../plan/volume-files.ts";
import type { VolumeFiles } from "../plan/volume-files.ts";
import type { ReferenceCache } from "../references.ts";
import type { AgentMeter } from "../stats/meter.ts";
import type { TokenManager, TokenSource } from "../tokens.ts";
import type { AnyContainer, Pod } from "../types.ts";
import { writeFilesAtomically } from "./atomic-writer.ts";
import { readCertificateSources } from "./certificate-sources.ts";
import { ensureEmptyDir } from "./empty-dir.ts";
import { ensureHostPath, hostPathPluginName } from "#node/volumes/host-path.ts";
import { ImageVolumes } from "./image-volumes.ts";
import { isMountPoint, mountTmpfs, removeWithMounts, unmountBelow } from "#node/volumes/mounts.ts";
import { errorMessage, ignoreErrorCodes } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { PodDirectories } from "./pod-directories.ts";

type Volume = NonNullable<Pod["spec"]["volumes"]>[number];

/** A volume could not be set up or updated. The message is upstream's text for the FailedMount event. */
export class VolumeError extends Error {
  override name = "VolumeError";
  readonly volume: string;

  constructor(volume: string, cause: unknown) {
    const text = errorMessage(cause);
    super(`MountVolume.SetUp failed for volume ${JSON.stringify(volume)} : ${text}`, { cause });
    this.volume = volume;
  }
}

export interface PreparedVolumes {
  /** Host paths by volume name. A volume whose update failed is included, with its previous files. */
  paths: Map<string, string>;
  failures: VolumeError[];
}

export interface VolumeManagerOptions {
  plugins: PluginVolumes;
  runtime: RuntimeClient;
  paths: AgentPaths;
  hasStandardLayout: boolean;
  logger: Logger;
  references: ReferenceCache;
  tokens: TokenManager;
  certificates: PodCertificatesOptions;
  node: () => NodeFacts;
  meter: AgentMeter;
}

export interface KnownVolume {
  /** The pod's UID. `name` is the volume's name in that pod. */
  uid: string;
  name: string;
  plugin: string;
  namespace: string;
  claim: string | undefined;
  /** Undefined until the volume is set up. */
  path?: string | undefined;
  /** Set only for plugin volumes. Their paths can hang, so they must be measured through this function only. */
  usage?: PodVolume["usage"];
}

export class VolumeManager {
  /** Image volumes are mounted only when a container needs them, because they may require a pull. */
  readonly images: ImageVolumes;
  /** PVCs and inline volumes such as CSI and NFS, which are mounted in the background. */
  readonly plugins: PluginVolumes;
  #options: VolumeManagerOptions;
  #directories: PodDirectories;
  /** The digest of the files last written, by pod UID and volume name, so that a no-op sync reads no files. */
  #written = new Map<string, Map<string, string>>();
  /** The volumes that need no plugin, by pod UID and volume name. */
  #known = new Map<string, Map<string, KnownVolume>>();
  /** Serializes the changes to each pod's files, because `writeTokens` runs outside the pod's worker. */
  #podFiles = new KeyedMutex();
  /** Undefined until a pod needs a certificate. */
  #certificates: PodCertificates | undefined;
  #isClosed = false;

  constructor(options: VolumeManagerOptions) {
    this.#options = options;
    this.#directories = new PodDirectories(options.paths);
    this.plugins = options.plugins;
    this.images = new ImageVolumes(options.runtime, options.paths);
  }

  /** Creates the base directories and the tmpfs that keeps Secrets off the disk. Call it once at startup. */
  async start(): Promise<void> {
    const { paths } = this.#options;
    await mkdir(paths.pods, { recursive: true, mode: 0o750 });
    await mkdir(paths.memory, { recursive: true });
    if (!(await isMountPoint(paths.memory))) await mountTmpfs(paths.memory, undefined, "0750");
    // The files inside have the modes that containers need, so only these two directories keep host users out.
    for (const directory of [paths.pods, paths.memory]) await chmod(directory, 0o750);
    await this.#applyLayout().catch((error: unknown) => this.#logLayoutFailure(error));
    await this.plugins.start();
  }

  /**
   * Processes every volume even if some fail, so that a deleted ConfigMap cannot let a running pod's token expire.
   * Plugin volumes are included once they are mounted.
   */
  async prepare(pod: Pod, podIps: readonly string[]): Promise<PreparedVolumes> {
    const result: PreparedVolumes = { paths: new Map(), failures: [] };
    await this.#requestCertificates(pod);
    for (const { name, path } of this.plugins.list(pod.metadata.uid)) if (path) result.paths.set(name, path);
    for (const volume of usedVolumesOf(pod).filter((each) => !needsPlugin(each))) {
      const known = this.#known
        .getOrInsert(pod.metadata.uid, new Map())
        .getOrInsertComputed(volume.name, () => describe(pod, volume));
      const observe = this.#options.meter.volumeMount(known.plugin);
      try {
        const path = await this.#prepareOne(pod, volume, podIps);
        if (known.path === undefined) observe(false);
        result.paths.set(volume.name, (known.path = path));
      } catch (error) {
        observe(true);
        result.failures.push(new VolumeError(volume.name, error));
        const directory = this.#apiBackedDirectory(pod, volume);
        if (isApiBackedVolume(volume) && (await hasFiles(directory)))
          result.paths.set(volume.name, (known.path = directory));
      }
    }
    if (this.#options.hasStandardLayout) result.failures.push(...(await this.#show(pod.metadata.uid)));
    return result;
  }

  /**
   * Call this before creating the container, because the runtime would create a directory at any missing path. While
   * containers run, a missing path is left alone: its owner may be about to recreate a socket or a device.
   */
  async ensureHostPaths(pod: Pod, { volumeMounts = [] }: AnyContainer): Promise<void> {
    const claimed = this.plugins.list(pod.metadata.uid).filter(({ plugin }) => plugin === hostPathPluginName);
    for (const { name } of volumeMounts) {
      const inline = pod.spec.volumes?.find((each) => each.name === name)?.hostPath;
      const path = inline?.path ?? claimed.find((each) => each.name === name)?.path;
      if (path === undefined) continue;
      await ensureHostPath(path, inline?.type).catch((cause: unknown) => {
        throw new ContainerConfigError(errorMessage(cause), { cause });
      });
    }
  }

  /** Updates the pod's existing volumes that contain tokens. Tries all of them, and rejects if any has failed. */
  writeTokens(pod: Pod, podIps: readonly string[]): Promise<void> {
    const { uid } = pod.metadata;
    return this.#podFiles.runExclusive(uid, async () => {
      const writes = usedVolumesOf(pod)
        .filter(({ projected }) => projected?.sources?.some((each) => each.serviceAccountToken))
        .map(async (volume) => {
          const directory = this.#apiBackedDirectory(pod, volume);
          if (!(await hasFiles(directory))) return;
          // Until the first `prepare`, the ConfigMaps and Secrets of an adopted pod would appear to be absent.
          if (!this.#known.has(uid)) throw new VolumeError(volume.name, "the pod is not synced yet");
          await this.#writeFiles(pod, volume, podIps, directory);
        });
      await Promise.allSettled(writes);
      await Promise.all(writes);
    });
  }

  /** Waits, for a limited time, until the pods have certificates of the built-in signer's current CA. */
  async whenCertificatesRenewed(): Promise<void> {
    await this.#certificates?.whenRenewed();
  }

  /** Returns the supplemental groups that the pod's PersistentVolumes require. */
  groupsOf(pod: Pod): number[] {
    return this.plugins.list(pod.metadata.uid).flatMap(({ group }) => group ?? []);
  }

  known(): KnownVolume[] {
    return [...this.#known.values().flatMap((volumes) => volumes.values()), ...this.plugins.list()];
  }

  /** Removes all of the pod's data except its logs. hostPath directories are not touched. */
  async remove(uid: string): Promise<void> {
    const { paths } = this.#options;
    await this.#podFiles.runExclusive(uid, async () => {
      this.#written.delete(uid);
      this.#known.delete(uid);
      this.#certificates?.release(uid);
    });
    // Remove Secrets and emptyDirs first, so that they do not wait for a driver.
    await this.#directories.unmountVolumes(uid);
    for (const directory of [paths.subPaths(uid), paths.podMemory(uid), paths.volume(uid, "empty-dir", "")])
      await removeWithMounts(directory);
    await this.plugins.release(uid, "all");
    await this.#directories.remove(uid);
    await unmountBelow(paths.pod(uid));
    await this.images.release(uid);
    await removeTree(paths.pod(uid));
  }

  /**
   * Unmounts the selected volumes of a stopped pod, so that another node can use them. They are mounted again if the
   * pod restarts.
   */
  async release(uid: string, scope: ReleaseScope): Promise<void> {
    await unmountBelow(this.#options.paths.subPaths(uid));
    await this.plugins.release(uid, scope);
  }

  /** Returns the UIDs of the pods that still have data on this node. */
  async leftovers(): Promise<string[]> {
    const { pods, memory } = this.#options.paths;
    return [...new Set([...(await readdir(pods)), ...(await readdir(memory)), ...this.plugins.users()])];
  }

  /** Stops all background work. The volumes stay in place. */
  close(): void {
    this.#isClosed = true;
    this.plugins.close();
    this.#certificates?.close();
  }

  async #requestCertificates(pod: Pod): Promise<void> {
    if (certificateCountOf(pod) === 0) return;
    const { PodCertificates } = await import("../certificates/pod-certificates.ts");
    if (!this.#isClosed)
      await (this.#certificates ??= new PodCertificates(this.#options.certificates)).use(pod);
  }

  /** Gives the adopted pods their directories, and removes those that another layout or release has left. */
  async #applyLayout(): Promise<void> {
    const { hasStandardLayout, paths } = this.#options;
    const uids = hasStandardLayout ? await readdir(paths.pods) : [];
    await this.#directories.removeAll({ except: uids });
    for (const uid of uids) await this.#directories.create(uid);
  }

  /** Shows the pod in the kubelet directory. A failure does not stop the pod, which does not use that directory. */
  async #show(uid: string): Promise<VolumeError[]> {
    const failures: VolumeError[] = [];
    await this.#directories.create(uid).catch((error: unknown) => this.#logLayoutFailure(error));
    for (const { name, plugin, path } of this.#known.get(uid)?.values() ?? [])
      if (path !== undefined)
        await this.#directories
          .mountVolume(uid, plugin, name, path)
          .catch((error: unknown) => failures.push(new VolumeError(name, error)));
    return failures;
  }

  #logLayoutFailure(error: unknown): void {
    this.#options.logger.warn("failed to update the pod directories for node agents", {
      error: String(error),
    });
  }

  async #prepareOne(pod: Pod, volume: Volume, podIps: readonly string[]): Promise<string> {
    const { paths, node } = this.#options;
    const uid = pod.metadata.uid;
    if (volume.emptyDir)
      return ensureEmptyDir(paths.volume(uid, "empty-dir", volume.name), volume.emptyDir, pod, node());
    if (volume.image) return this.images.path(uid, volume.name);
    if (volume.hostPath) {
      const { path, type } = volume.hostPath;
      const isSetUp = this.#known.get(uid)?.get(volume.name)?.path !== undefined;
      return type && !isSetUp ? ensureHostPath(path, type) : path;
    }
    const directory = this.#apiBackedDirectory(pod, volume);
    const failure = await this.#podFiles.runExclusive(uid, () =>
      this.#writeFiles(pod, volume, podIps, directory),
    );
    if (failure) throw failure;
    return directory;
  }

  #apiBackedDirectory({ metadata: { uid } }: Pod, { name, configMap, downwardAPI }: Volume): string {
    const { paths } = this.#options;
    return configMap || downwardAPI
      ? paths.volume(uid, configMap ? "configmap" : "downward-api", name)
      : join(paths.podMemory(uid), name);
  }

  /** Returns the error of a source that has kept its previous files. */
  async #writeFiles(
    pod: Pod,
    volume: Volume,
    podIps: readonly string[],
    directory: string,
  ): Promise<Error | undefined> {
    const { references, tokens, node } = this.#options;
    const namespace = pod.metadata.namespace;
    const issued = new Map<TokenSource, string>();
    for (const { serviceAccountToken: source } of volume.projected?.sources ?? [])
      if (source) issued.set(source, await tokens.get(pod, source));
    const { files: certificates, failure } = await readCertificateSources(
      { pod, volume, directory },
      references,
      this.#certificates,
    );
    const files = volumeFiles(volume, {
      pod,
      podIps,
      node: node(),
      configMap: (name) => references.configMap(namespace, name),
      secret: (name) => references.secret(namespace, name),
      token: (source) => issued.get(source)!,
      certificates,
    });
    const written = this.#written.getOrInsert(pod.metadata.uid, new Map());
    const digest = digestOf(files);
    if (written.get(volume.name) === digest && (await hasFiles(directory))) return failure;
    written.delete(volume.name);
    await writeFilesAtomically(directory, files, pod.spec.securityContext?.fsGroup);
    written.set(volume.name, digest);
    return failure;
  }
}

function sourceOf(volume: Volume): string {
  return Object.keys(volume).find((key) => key !== "name") ?? "unknown";
}

/** Upstream's plugin names, if they differ from the name of the volume source field. */
const pluginNames: Readonly<Record<string, string>> = {
  configMap: "configmap",
  downwardAPI: "downward-api",
  emptyDir: "empty-dir",
  hostPath: "host-path",
};

function describe(pod: Pod, volume: Volume): KnownVolume {
  const { uid, namespace } = pod.metadata;
  const plugin = `kubernetes.io/${pluginNames[sourceOf(volume)] ?? sourceOf(volume)}`;
  return { uid, name: volume.name, plugin, namespace, claim: undefined };
}

function digestOf(files: VolumeFiles): string {
  const hash = createHash("sha256");
  for (const [path, { data, ...permissions }] of files)
    hash.update(JSON.stringify([path, permissions, data.length])).update(data);
  return hash.digest("base64");
}

/** The `..data` link exists only after all files have been written. */
async function hasFiles(directory: string): Promise<boolean> {
  const ignoreMissing = ignoreErrorCodes("ENOENT", "ENOTDIR", "ELOOP", "ENAMETOOLONG");
  return (await stat(join(directory, "..data")).catch(ignoreMissing)) !== undefined;
}
