/**
 * Runs one worker per pod on this node. Desired pods come from the API server and from static pod manifests. A pod that
 * already runs is adopted if it is desired, and is otherwise stopped and removed.
 */
import type { Informer } from "#kube/client/types.ts";
import type { AgentContext } from "../context.ts";
import { removeLogsExcept } from "../log-directories.ts";
import { mirroredUid } from "../plan/static-pod.ts";
import type { Pod } from "../types.ts";
import { releasePod } from "./clean-up.ts";
import { PodWorker } from "./worker.ts";

export class PodWorkers {
  readonly #context: AgentContext;
  readonly #workers = new Map<string, PodWorker>();
  /** Callbacks that wait for the removal of a static pod, by UID. */
  readonly #removalWaiters = new Map<string, () => void>();
  #hasSynced = false;
  #closed = false;

  constructor(context: AgentContext) {
    this.#context = context;
    // Workers whose calls failed during the outage would otherwise back off for up to a minute.
    context.cache.onReconnect(() => this.requestSyncAll());
    context.cache.onChange((uid) => {
      const worker = this.get(uid);
      if (worker) worker.requestSync();
      else if (this.#hasSynced) this.#removeOrphans();
    });
  }

  /** True once every pod in the initial list has a worker. */
  get hasSynced(): boolean {
    return this.#hasSynced;
  }

  requestSyncAll(): void {
    for (const worker of this.#workers.values()) worker.requestSync();
  }

  get(uid: string): PodWorker | undefined {
    return this.#workers.get(uid);
  }

  /** Returns all pods with their latest local status. */
  pods(): Pod[] {
    return [...this.#workers.values()].map(({ pod, status }) => (status ? { ...pod, status } : pod));
  }

  /** Returns the pods that are admitted and not terminating. */
  runningPods(): Pod[] {
    return [...this.#workers.values()].filter(({ isRunning }) => isRunning).map(({ pod }) => pod);
  }

  /** Returns the pods that a hard or a soft eviction would stop, or stop sooner. */
  evictablePods(isHard: boolean): Pod[] {
    return [...this.#workers.values()].filter((each) => each.isEvictable(isHard)).map(({ pod }) => pod);
  }

  imageArrived(name: string): void {
    for (const worker of this.#workers.values()) worker.imageArrived(name);
  }

  /** Passes the desired pod to its worker, which is created if needed. */
  run(pod: Pod): void {
    (this.get(pod.metadata.uid) ?? this.#add(pod)).update(pod);
  }

  /** Terminates a static pod. Resolves when it has been cleaned up. */
  removeStaticPod(pod: Pod): Promise<void> {
    const uid = pod.metadata.uid;
    (this.get(uid) ?? this.#add(pod)).remove();
    return new Promise((resolve) => {
      this.#removalWaiters.set(uid, resolve);
    });
  }

  /**
   * Starts workers once the informer has synced, and then follows its changes. `withFiles` has the UIDs of the pods for
   * which a previous kubelet has left files or volumes. Never rejects.
   */
  async follow(pods: Informer<Pod>, withFiles: readonly string[]): Promise<void> {
    const { hardware, logger, references } = this.#context;
    await pods.whenSynced();
    if (this.#closed) return;
    // Create all workers first, so that already admitted pods hold their resources. New pods are then admitted oldest
    // first.
    const createdMs = ({ metadata }: Pod) => Date.parse(metadata.creationTimestamp ?? "");
    const workers = pods
      .list()
      .filter((pod) => mirroredUid(pod) === undefined)
      .toSorted((a, b) => createdMs(a) - createdMs(b))
      .map((pod) => ({ pod, worker: this.#add(pod) }));
    const unreleased = new Set([...withFiles, ...(hardware.loaded?.managers.holders ?? [])]);
    for (const { pod, worker } of workers) {
      if (!unreleased.has(worker.uid)) worker.adoptIfEnded();
      worker.update(pod);
    }
    pods.onChange((pod, old) => this.#onPod(pod, old));
    references.onChange((uids) => {
      for (const uid of uids) this.get(uid)?.requestSync();
    });
    this.#removeOrphans();
    this.#hasSynced = true;
    await this.#removeLeftovers(withFiles).catch((error: unknown) => {
      logger.warn("failed to clean up orphaned pod directories", { error: String(error) });
    });
  }

  /** Stops the workers without stopping any containers. */
  async close(): Promise<void> {
    this.#closed = true;
    await Promise.all([...this.#workers.values()].map((worker) => worker.close()));
  }

  #onPod(pod: Pod | undefined, old: Pod | undefined): void {
    if (this.#closed) return;
    // This also covers a pod that was deleted and recreated with the same name between two updates.
    if (old && old.metadata.uid !== pod?.metadata.uid) this.get(old.metadata.uid)?.remove();
    if (pod && mirroredUid(pod) === undefined) this.run(pod);
  }

  #add(pod: Pod): PodWorker {
    const uid = pod.metadata.uid;
    const worker = new PodWorker(this.#context, pod, () => {
      this.#workers.delete(uid);
      this.#removalWaiters.get(uid)?.();
      this.#removalWaiters.delete(uid);
    });
    this.#workers.set(uid, worker);
    return worker;
  }

  /** Removes pods that have containers or devices on this node but no longer exist in the API server. */
  #removeOrphans(): void {
    if (this.#closed) return;
    for (const { uid, name, namespace } of this.#context.cache.all())
      if (!this.#workers.has(uid))
        this.#add({ metadata: { uid, name, namespace }, spec: { containers: [] } }).remove();
    for (const uid of this.#context.hardware.loaded?.managers.holders ?? [])
      if (!this.#workers.has(uid))
        this.#add({ metadata: { uid, name: "", namespace: "" }, spec: { containers: [] } }).remove();
  }

  /**
   * Removes the files and cgroups of pods unknown to both the API server and the runtime, left by a crash during
   * cleanup.
   */
  async #removeLeftovers(withFiles: readonly string[]): Promise<void> {
    const { paths } = this.#context;
    const shouldKeep = (uid: string) => this.#closed || this.#workers.has(uid);
    const leftovers = withFiles.filter((uid) => !shouldKeep(uid));
    // Run concurrently, because one cleanup may have to wait for a volume driver.
    await Promise.all([
      ...leftovers.map((uid) => releasePod(this.#context, uid)),
      removeLogsExcept(paths, shouldKeep),
    ]);
  }
}
