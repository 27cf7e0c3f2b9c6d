/**
 * Caches the ConfigMaps and Secrets that this node's pods reference. Each object is watched by name while a pod needs
 * it, which is the access that the node authorizer allows. All ClusterTrustBundles share one watch.
 */
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer, ResourceName } from "#kube/client/types.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { clusterTrustBundles, configMaps, secrets } from "#kube/kinds/resources.ts";
import type { ClusterTrustBundle } from "#kube/kinds/resources.ts";
import { resolvesWithin } from "#lib/async/wait.ts";
import { podReferences } from "./plan/volume-files.ts";
import type { ConfigMap, Pod, Secret } from "./types.ts";

interface Watched {
  informer: Informer;
  users: Set<string>;
  /** True once a wait for the first list has timed out. */
  isOverdue?: boolean;
}

const syncTimeoutMs = 10_000;
const bundlesKey = `${clusterTrustBundles.plural}//`;
const bundlesNotSynced = "ClusterTrustBundle informer has not yet synced";

export class ReferenceCache {
  #client: Client;
  #clock: Clock;
  #logger: Logger;
  #watched = new Map<string, Watched>();
  #byPod = new Map<string, Set<string>>();
  #listeners = new Set<(podUids: readonly string[]) => void>();

  constructor(client: Client, clock: Clock, logger: Logger) {
    this.#client = client;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** The listener receives the UIDs of the pods whose referenced objects changed. */
  onChange(listener: (podUids: readonly string[]) => void): void {
    this.#listeners.add(listener);
  }

  /**
   * Watches the objects that the pod references. Resolves when all watches have synced. A pull secret that cannot be
   * read is waited for only once, and then counts as missing.
   */
  async use(pod: Pod): Promise<void> {
    const uid = pod.metadata.uid;
    const namespace = pod.metadata.namespace;
    const names = podReferences(pod);
    const keys = new Set<string>();
    for (const name of names.configMaps) keys.add(this.#watch(configMaps, namespace, name, uid));
    for (const name of names.secrets) keys.add(this.#watch(secrets, namespace, name, uid));
    if (
      pod.spec.volumes?.some(({ projected }) => projected?.sources?.some((each) => each.clusterTrustBundle))
    )
      keys.add(this.#watch(clusterTrustBundles, "", "", uid));
    const required = new Set([...keys].map((key) => this.#watched.get(key)!));
    for (const { name } of pod.spec.imagePullSecrets ?? [])
      if (name) keys.add(this.#watch(secrets, namespace, name, uid));
    for (const key of this.#byPod.get(uid) ?? []) if (!keys.has(key)) this.#unwatch(key, uid);
    this.#byPod.set(uid, keys);
    const pending = [...keys]
      .map((key) => this.#watched.get(key)!)
      .filter((each) => !each.informer.synced && (required.has(each) || !each.isOverdue));
    if (pending.length === 0) return;
    const synced = Promise.all(pending.map(({ informer }) => informer.whenSynced()));
    if (await resolvesWithin(synced, syncTimeoutMs, this.#clock)) return;
    for (const each of pending) each.isOverdue = true;
    if (keys.has(bundlesKey) && !this.#watched.get(bundlesKey)?.informer.synced)
      throw new Error(bundlesNotSynced);
    if (required.values().some(({ informer }) => !informer.synced))
      throw new Error("failed to sync configmap and secret cache: timed out waiting for the condition");
  }

  /** Stops watching the objects that only this pod referenced. */
  release(uid: string): void {
    for (const key of this.#byPod.get(uid) ?? []) this.#unwatch(key, uid);
    this.#byPod.delete(uid);
  }

  configMap(namespace: string, name: string): ConfigMap | undefined {
    return this.#get<ConfigMap>(configMaps, namespace, name);
  }

  secret(namespace: string, name: string): Secret | undefined {
    return this.#get<Secret>(secrets, namespace, name);
  }

  /** Throws until the list is complete, because a partial list would remove certificates from pods. */
  trustBundles(): ClusterTrustBundle[] {
    const informer = this.#watched.get(bundlesKey)?.informer;
    if (!informer?.synced) throw new Error(bundlesNotSynced);
    return informer.list() as ClusterTrustBundle[];
  }

  close(): void {
    for (const { informer } of this.#watched.values()) informer.stop();
    this.#watched.clear();
  }

  #get<T extends KubeObject>(resource: ResourceName, namespace: string, name: string): T | undefined {
    const watched = this.#watched.get(`${resource.plural}/${namespace}/${name}`);
    return watched?.informer.get(`${namespace}/${name}`) as T | undefined;
  }

  /** An empty name selects all objects of a cluster-scoped resource. */
  #watch(resource: ResourceName, namespace: string, name: string, uid: string): string {
    const key = `${resource.plural}/${namespace}/${name}`;
    let watched = this.#watched.get(key);
    if (!watched) {
      const informer = createInformer({
        client: this.#client,
        resource,
        ...(name !== "" && { namespace, fieldSelector: `metadata.name=${name}` }),
        clock: this.#clock,
        logger: this.#logger,
      });
      const fresh: Watched = { informer, users: new Set() };
      informer.onChange(() => {
        if (informer.synced) for (const listener of this.#listeners) listener([...fresh.users]);
      });
      this.#watched.set(key, fresh);
      watched = fresh;
    }
    watched.users.add(uid);
    return key;
  }

  #unwatch(key: string, uid: string): void {
    const watched = this.#watched.get(key);
    watched?.users.delete(uid);
    if (!watched || watched.users.size > 0) return;
    watched.informer.stop();
    this.#watched.delete(key);
  }
}
