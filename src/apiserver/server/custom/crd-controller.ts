/**
 * The CRD controller. It checks CRD names for conflicts, adds established CRDs to the registry and removes deleted
 * ones. It writes through the server's own handler, like any client. It runs on every API server, which is safe because
 * all servers compute the same writes.
 */
import { loopMeter } from "#lib/async/loop-meter.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { Metrics, stopwatch } from "#lib/base/metrics.ts";
import type { Clock, Logger, Random, Timer } from "#lib/base/ports.ts";
import { loopback } from "#apiserver/auth/loopback.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { RemoteConversion } from "#apiserver/registry/cache/converted-entries.ts";
import type { ResourceCache } from "#apiserver/registry/cache/resource-cache.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import { equalJson } from "#lib/base/json.ts";
import type { ResourceRegistry, StoredResource } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import type { WebhookClient } from "#apiserver/admission/webhooks/webhook-client.ts";
import { planApiServices } from "./api-services.ts";
import { cleanupFinalizer, isEstablished, isServed } from "#kube/crd/crd.ts";
import type { CustomResourceDefinition } from "#kube/crd/crd.ts";
import { planCrdStatus, planDeletionStatus } from "#kube/crd/plan-status.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { servedVersions } from "./served-versions.ts";
import { storageGuard } from "./storage-guard.ts";
import { WebhookConversion } from "./webhook-conversion.ts";
import { newUid } from "#lib/base/uid.ts";

const apiServicesPath = "/apis/apiregistration.k8s.io/v1/apiservices";
const crdsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const retryDelayMs = 1_000;
/** Bounds the wait for the garbage collector, because a dependent may be impossible to collect. */
const dependentsTimeoutMs = 60_000;
const queueName = "crd-controller";

export class CrdController {
  readonly metrics = new Metrics();
  readonly #meter = loopMeter(this.metrics, queueName);
  readonly #registry: ResourceRegistry;
  readonly #hub: WatchHub;
  readonly #handler: HttpHandler;
  readonly #webhooks: WebhookClient;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  /** The CRDs that are currently in the registry, by name. */
  readonly #served = new Map<string, CustomResourceDefinition>();
  /** The queued names, each with a stopwatch for its wait. */
  readonly #pending = new Map<string, () => number>();
  /** The names to requeue when the retry timer fires. */
  readonly #delayed = new Set<string>();
  /** When each terminating CRD stops waiting for the dependents of its objects, by name. */
  readonly #dependentsDeadlinesMs = new Map<string, number>();
  #isWorking = false;
  #retryTimer: Timer | undefined;
  readonly #subscriptions: (() => void)[] = [];
  #closed = false;

  constructor(options: {
    registry: ResourceRegistry;
    hub: WatchHub;
    /** Must not wait for startup, because this controller is part of startup. */
    handler: HttpHandler;
    webhooks: WebhookClient;
    clock: Clock;
    random: Random;
    logger: Logger;
  }) {
    this.#registry = options.registry;
    this.#hub = options.hub;
    this.#handler = options.handler;
    this.#webhooks = options.webhooks;
    this.#clock = options.clock;
    this.#random = options.random;
    this.#logger = options.logger;
    this.metrics.gauge("workqueue_depth", "Number of keys in the work queue.", () => [
      { labels: { name: queueName }, value: this.#pending.size },
    ]);
  }

  /** Resolves once all CRDs that are already established are served. It may be called again after a failure. */
  async start(): Promise<void> {
    for (const crd of this.#listCrds()) if (isServed(crd)) await this.#serve(crd);
    const services = this.#apiServiceCache();
    // No CRD is named ".GROUP", so this key reconciles only the group's APIServices.
    const onService = (name: string): void => this.#enqueue(`.${groupOf(name)}`);
    this.#subscriptions.push(
      this.#crdStorage().cache.subscribe((event) => this.#enqueue(event.entry.name)),
      services.subscribe((event) => onService(event.entry.name)),
    );
    // A served CRD may have been deleted meanwhile.
    for (const name of [...this.#served.keys(), ...this.#listCrds().map(nameOf)]) this.#enqueue(name);
    for (const each of services.list("")) onService(each.name);
  }

  close(): void {
    this.#closed = true;
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    this.#retryTimer?.cancel();
  }

  #crdStorage(): StoredResource {
    return storedOf(this.#registry.builtIn("apiextensions.k8s.io", "customresourcedefinitions"));
  }

  #apiServiceCache(): ResourceCache {
    return storedOf(this.#registry.builtIn("apiregistration.k8s.io", "apiservices")).cache;
  }

  #listCrds(): CustomResourceDefinition[] {
    return this.#crdStorage()
      .cache.list("")
      .map((entry) => entry.decode() as CustomResourceDefinition);
  }

  #crdsInGroup(group: string): CustomResourceDefinition[] {
    return inGroup(this.#crdStorage().cache, group) as CustomResourceDefinition[];
  }

  #find(name: string): CustomResourceDefinition | undefined {
    const { cache, keyPrefix } = this.#crdStorage();
    return cache.get(keyPrefix + name)?.decode() as CustomResourceDefinition | undefined;
  }

  #enqueue(name: string): void {
    if (this.#closed || this.#pending.has(name)) return;
    this.#pending.set(name, stopwatch(this.#clock));
    this.#meter.added();
    if (this.#isWorking) return;
    this.#isWorking = true;
    void this.#processQueue();
  }

  async #processQueue(): Promise<void> {
    // Yield once, so that a burst of events is handled together.
    await Promise.resolve();
    for (const [name, waitedSeconds] of this.#pending) {
      this.#pending.delete(name);
      this.#meter.taken(waitedSeconds());
      const seconds = stopwatch(this.#clock);
      try {
        await this.#reconcile(name);
        await this.#reconcileApiServices(groupOf(name));
      } catch (error) {
        this.#logger.debug("failed to reconcile CRD; will retry", { name, error: String(error) });
        this.#meter.retried();
        this.#requeueAfterDelay(name);
      }
      this.#meter.worked(seconds());
    }
    this.#isWorking = false;
  }

  #requeueAfterDelay(name: string): void {
    if (this.#closed) return;
    this.#delayed.add(name);
    this.#retryTimer ??= this.#clock.setTimer(retryDelayMs, () => {
      this.#retryTimer = undefined;
      const names = [...this.#delayed];
      this.#delayed.clear();
      for (const each of names) this.#enqueue(each);
    });
  }

  async #reconcile(name: string): Promise<void> {
    const crd = this.#find(name);
    if (crd === undefined) {
      const deleted = this.#served.get(name);
      this.#stopServing(name);
      // Deleting a CRD may resolve name conflicts of other CRDs in its group.
      for (const other of deleted === undefined ? [] : this.#crdsInGroup(deleted.spec.group))
        if (!isEstablished(other)) this.#enqueue(nameOf(other));
      return;
    }
    if (crd.metadata.deletionTimestamp !== undefined) {
      await this.#cleanUp(crd);
      return;
    }
    const others = this.#crdsInGroup(crd.spec.group).filter((each) => nameOf(each) !== name);
    const status = planCrdStatus(crd, others, timestamp(this.#clock.nowMs()));
    const updated = status === undefined ? crd : { ...crd, status };
    if (isServed(updated)) await this.#serve(updated);
    else this.#stopServing(name);
    if (status !== undefined) await this.#patch(`${crdsPath}/${name}/status`, { status });
  }

  async #reconcileApiServices(group: string): Promise<void> {
    const services = inGroup(this.#apiServiceCache(), group);
    const { missing, surplus } = planApiServices(group, this.#crdsInGroup(group), services);
    for (const service of missing) await this.#request("POST", apiServicesPath, service);
    for (const name of surplus) await this.#request("DELETE", `${apiServicesPath}/${name}`);
  }

  async #serve(crd: CustomResourceDefinition): Promise<void> {
    const name = nameOf(crd);
    const previous = this.#served.get(name);
    if (previous !== undefined && equalJson(previous.spec, crd.spec)) return;
    const { group, names, versions } = crd.spec;
    const storage = versions.find((each) => each.storage);
    // A CRD never replaces a resource of the server itself, whose storage and permissions it would share.
    const existing = this.#registry.findAnyVersion(group, names.plural);
    const isTaken = existing !== undefined && (!existing.custom || existing.extension !== undefined);
    if (storage === undefined || isTaken) return;
    const { codec, resources } = servedVersions(crd, storage, this.#conversionOf(crd));
    const guard = storageGuard(this.#hub, this.#crdStorage(), name, storage.name);
    const register = (): void => {
      for (const { kind, options } of resources)
        this.#registry.add(kind, { ...options, codec }).companions = guard;
      const hasVersion = (version: string) => resources.some(({ kind }) => kind.version === version);
      for (const version of [...(previous?.spec.versions ?? []), ...versions])
        if (!hasVersion(version.name)) this.#registry.remove(group, version.name, names.plural);
      this.#served.set(name, crd);
    };
    // Open watches are closed, as they are upstream, because later events would follow a different schema.
    if (resources[0] === undefined) register();
    else await this.#registry.load(resources[0].kind, codec, register);
  }

  #conversionOf(crd: CustomResourceDefinition): RemoteConversion | undefined {
    if (crd.spec.conversion?.strategy !== "Webhook" || crd.spec.versions.length < 2) return undefined;
    return new WebhookConversion(crd, this.#webhooks, () => newUid(this.#random));
  }

  #stopServing(name: string): void {
    const crd = this.#served.get(name);
    if (crd === undefined) return;
    this.#served.delete(name);
    this.#dependentsDeadlinesMs.delete(name);
    for (const version of crd.spec.versions)
      this.#registry.remove(crd.spec.group, version.name, crd.spec.names.plural);
  }

  /** Deletes all objects of a terminating CRD, waits for their dependents, then removes the CRD's cleanup finalizer. */
  async #cleanUp(crd: CustomResourceDefinition): Promise<void> {
    const name = nameOf(crd);
    const finalizers = crd.metadata.finalizers ?? [];
    if (!finalizers.includes(cleanupFinalizer)) return;
    const { group, names, versions } = crd.spec;
    for (const each of versions) {
      const served = this.#registry.find(group, each.name, names.plural);
      if (served !== undefined && this.#served.has(name)) served.terminating = true;
    }
    const storage = versions.find((each) => each.storage)?.name ?? "";
    // Deleting through the storage version avoids conversion.
    const resource =
      this.#registry.find(group, storage, names.plural) ?? this.#registry.findAnyVersion(group, names.plural);
    const entries = this.#served.has(name) ? (resource?.stored?.cache.scan("") ?? []) : [];
    if (resource !== undefined && entries.length > 0) {
      const base = `/apis/${resource.groupVersion}`;
      for (const entry of entries) {
        if (entry.summary.deletionTimestamp !== undefined) continue;
        const namespacePath = entry.namespace === "" ? "" : `/namespaces/${entry.namespace}`;
        await this.#request("DELETE", `${base}${namespacePath}/${crd.spec.names.plural}/${entry.name}`);
      }
      const status = planDeletionStatus(crd, timestamp(this.#clock.nowMs()));
      if (status !== undefined) await this.#patch(`${crdsPath}/${name}/status`, { status });
      // Objects with finalizers may not be gone yet.
      this.#requeueAfterDelay(name);
      return;
    }
    if (this.#served.has(name) && this.#awaitsDependents(crd)) {
      this.#requeueAfterDelay(name);
      return;
    }
    await this.#patch(`${crdsPath}/${name}`, {
      metadata: {
        finalizers: finalizers.filter((each) => each !== cleanupFinalizer),
        resourceVersion: crd.metadata.resourceVersion,
      },
    });
  }

  /** A garbage collector that did not see an owner's deletion can confirm it only while the owner's kind is served. */
  #awaitsDependents(crd: CustomResourceDefinition): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#dependentsDeadlinesMs.getOrInsert(nameOf(crd), nowMs + dependentsTimeoutMs))
      return false;
    const caches = new Set([...this.#registry.all()].flatMap(({ stored }) => stored?.cache ?? []));
    return [...caches].some((cache) => hasDependent(cache, crd));
  }

  #patch(path: string, body: unknown): Promise<void> {
    return this.#request("PATCH", path, body);
  }

  async #request(method: string, path: string, body?: unknown): Promise<void> {
    const { status, text } = await loopback(this.#handler, method, path, body);
    // Another server may already have made the same write.
    const isDone = status === 404 || (method === "POST" && status === 409);
    if (status < 300 || isDone) return;
    throw new StatusError("InternalError", `${method} ${path}: ${text.slice(0, 300)}`);
  }
}

/** Reports whether an object that is not terminating has an owner of the CRD's kind. Only likely objects are decoded. */
function hasDependent(cache: ResourceCache, { spec: { group, names } }: CustomResourceDefinition): boolean {
  const marks = [`"${group}/`, `"${names.kind}"`, '"ownerReferences"'].map((each) => Buffer.from(each));
  return cache.scan("").some((entry) => {
    if (marks.some((mark) => entry.resident?.item.includes(mark) === false)) return false;
    const { deletionTimestamp, ownerReferences = [] } = entry.summary;
    return (
      deletionTimestamp === undefined &&
      ownerReferences.some(
        ({ apiVersion, kind }) => kind === names.kind && apiVersion.startsWith(`${group}/`),
      )
    );
  });
}

function inGroup(cache: ResourceCache, group: string): KubeObject[] {
  const entries = cache.list("").filter((each) => groupOf(each.name) === group);
  return entries.map((each) => each.decode());
}

/** Returns the group in the name of a CRD ("things.example.com") or an APIService ("v1.example.com"). */
function groupOf(name: string): string {
  return name.slice(name.indexOf(".") + 1);
}

function nameOf(crd: CustomResourceDefinition): string {
  return crd.metadata.name ?? "";
}
