/** Loads `NodeVolumes` on first use, so that a node without plugin volumes never loads it. */
import { mkdir, readdir } from "node:fs/promises";
import { errorMessage, ignoreErrorCodes } from "#lib/base/errors.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import type { PluginHandler } from "#node/plugin-registry/handshake.ts";
import type { VolumeContext } from "./context.ts";
import { ensureCsiNode } from "./csi/csi-node.ts";
import type { NodeVolumes, PodVolume, ReleaseScope } from "./node-volumes.ts";
import type { Node, Pod } from "./objects.ts";
import { pluginVolumesOf } from "./pod-volumes.ts";

export class PluginVolumes {
  readonly #context: VolumeContext;
  readonly #volumes = new Lazy(() => this.#start());
  #loaded: NodeVolumes | undefined;
  #node: Node | undefined;
  /** The UID of the Node for which the CSINode has been created. */
  #csiNodeOwnerUid: string | undefined;
  #isClosed = false;

  constructor(context: VolumeContext) {
    this.#context = context;
  }

  async start(): Promise<void> {
    const { layout, logger } = this.#context;
    for (const directory of layout.shared)
      await mkdir(directory, { recursive: true, mode: 0o750 }).catch((error: unknown) =>
        logger.warn("failed to create volume directory; pods with PVCs will not start", {
          error: errorMessage(error),
        }),
      );
    if ((await readdir(layout.records).catch(ignoreErrorCodes("ENOENT")))?.length) await this.#volumes.get();
  }

  /** Call with each new version of this node's Node object. Failures are retried with the next version. */
  observe(node: Node): void {
    const { logger } = this.#context;
    const logFailure = (error: unknown) =>
      logger.debug("failed to report the node's volumes; will retry", { error: errorMessage(error) });
    this.#node = node;
    this.#loaded?.observe(node);
    // An earlier process may have exited before it cleared volumesInUse.
    if (node.status?.volumesInUse?.length) this.#volumes.get().catch(logFailure);
    if (this.#csiNodeOwnerUid === node.metadata.uid) return;
    this.#csiNodeOwnerUid = node.metadata.uid;
    ensureCsiNode(this.#context, node).catch((error: unknown) => {
      this.#csiNodeOwnerUid = undefined;
      logFailure(error);
    });
  }

  /**
   * Returns true if all plugin volumes that the pod's containers use are mounted. Otherwise they are mounted in the
   * background, and `onMounted` is called.
   */
  async requestMounts(pod: Pod): Promise<boolean> {
    return pluginVolumesOf(pod).length === 0 || (await this.#volumes.get()).requestMounts(pod);
  }

  /**
   * Returns true if each driver with `requiresRepublish` has received the pod's tokens since that monotonic time.
   * Otherwise the drivers are called in the background.
   */
  republish(uid: string, sinceMs: number): boolean {
    return this.#loaded?.republish(uid, sinceMs) ?? true;
  }

  /** Returns the volumes of one pod, or of all pods. */
  list(uid?: string): PodVolume[] {
    return this.#loaded?.list(uid) ?? [];
  }

  /** Returns the UIDs of the pods to which a volume may be published. */
  users(): string[] {
    return this.#loaded?.users() ?? [];
  }

  /** Resolves once the selected volumes are unpublished from the pod, with no timeout. Rejects if the kubelet stops. */
  async release(uid: string, scope: ReleaseScope): Promise<void> {
    await this.#loaded?.release(uid, scope);
  }

  async csiHandler(): Promise<PluginHandler> {
    return (await this.#volumes.get()).csiHandler;
  }

  /** Keeps all mounts, and does not wait for running operations. */
  close(): void {
    this.#isClosed = true;
    this.#loaded?.close();
  }

  async #start(): Promise<NodeVolumes> {
    const { NodeVolumes } = await import("./node-volumes.ts");
    const volumes = new NodeVolumes(this.#context, (await this.#context.morePlugins?.(this.#context)) ?? []);
    await volumes.start();
    if (this.#isClosed) volumes.close();
    else if (this.#node) volumes.observe(this.#node);
    return (this.#loaded = volumes);
  }
}
