/**
 * Periodically probes each aggregated API server for its availability and its resources. Every API server probes,
 * because each needs the results for discovery. Only one of them writes the Available condition.
 */
import * as v from "valibot";
import { Metrics } from "#lib/base/metrics.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { readBody } from "#lib/http/request.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { loopback } from "#apiserver/auth/loopback.ts";
import { designatedWriter } from "../bootstrap/kubernetes-endpoints.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import type { CacheChange } from "#apiserver/registry/cache/resource-cache.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { goNetworkError } from "#apiserver/webhook/network-errors.ts";
import { checkServiceEndpoints, checksPassed, withAvailability } from "./availability.ts";
import type { Availability } from "./availability.ts";
import type { RemoteCaller } from "./remote-caller.ts";
import type { ListedResource, RemoteVersion } from "./remote-documents.ts";
import type { RemoteService, RemoteServices } from "./remote-services.ts";
import { timestamp } from "#kube/kinds/time.ts";

const failedDiscoveryReason = "FailedDiscoveryCheck";
const checkIntervalMs = 30_000;
const retryBackoff = { initialMs: 1000, maxMs: checkIntervalMs };
const probeTimeoutMs = 5_000;
const maxResponseBytes = 16 * 1024 * 1024;
const resourceListSchema = v.object({ resources: v.array(v.object({ name: v.string() })) });

export interface AvailabilityCheckerOptions {
  registry: ResourceRegistry;
  services: RemoteServices;
  caller: RemoteCaller;
  backend: Backend;
  handler: HttpHandler;
  clock: Clock;
  logger: Logger;
  /** Called when an APIService or its discovered resources change. */
  onChange: () => void;
}

interface CheckState {
  timer: Timer | undefined;
  isChecking: boolean;
  /** Set if a related object changed during the running check. */
  needsRecheck: boolean;
  /**
   * Consecutive failures, for backoff. A missing Service or endpoint does not count, because a change to it triggers a
   * check.
   */
  failures: number;
  /** The result of the last probe. Undefined while the server is unavailable. */
  resources: ListedResource[] | undefined;
  /** Undefined before the first check. */
  isAvailable?: boolean;
}

export class AvailabilityChecker {
  readonly metrics = new Metrics();
  readonly #outages = this.metrics.counter(
    "aggregator_unavailable_apiservice_total",
    "Number of times that an APIService became unavailable.",
  );
  readonly #options: AvailabilityCheckerOptions;
  readonly #states = new Map<string, CheckState>();
  #unsubscribe: (() => void)[] = [];
  #closed = false;

  constructor(options: AvailabilityCheckerOptions) {
    this.#options = options;
    this.metrics.gauge("aggregator_unavailable_apiservice", "Whether an APIService is unavailable.", () =>
      [...this.#states].map(([name, each]) => ({
        labels: { name },
        value: Number(each.isAvailable === false),
      })),
    );
  }

  start(): void {
    const { registry } = this.#options;
    const watch = (
      group: string,
      plural: string,
      serviceKeyOf: (entry: ListedEntry) => string | undefined,
    ): void => {
      const { cache } = storedOf(registry.builtIn(group, plural));
      const onChange = ({ entry }: CacheChange): void =>
        this.#recheck(
          ({ spec: { service } }) => `${service.namespace}/${service.name}` === serviceKeyOf(entry),
        );
      this.#unsubscribe.push(cache.subscribe(onChange));
    };
    watch("", "services", ({ namespace, name }) => `${namespace}/${name}`);
    watch("discovery.k8s.io", "endpointslices", ({ namespace, labels }) =>
      labels === undefined ? undefined : `${namespace}/${labels["kubernetes.io/service-name"]}`,
    );
    const { cache } = storedOf(registry.builtIn("apiregistration.k8s.io", "apiservices"));
    this.#unsubscribe.push(
      cache.subscribe(({ entry }) => {
        this.#recheck(({ metadata }) => metadata.name === entry.name);
        this.#options.onChange();
      }),
    );
    this.#recheck(() => true);
  }

  close(): void {
    this.#closed = true;
    for (const each of this.#unsubscribe) each();
    this.#unsubscribe = [];
    for (const { timer } of this.#states.values()) timer?.cancel();
  }

  /** Returns the aggregated group versions for discovery. */
  versions(): RemoteVersion[] {
    return [...this.#options.services.all()].map(({ metadata, spec }) => ({
      group: spec.group,
      version: spec.version,
      groupPriority: spec.groupPriorityMinimum,
      versionPriority: spec.versionPriority,
      resources: this.#states.get(metadata.name)?.resources,
    }));
  }

  /** Forgets deleted APIServices and checks the affected ones. This is cheap if there are no aggregated servers. */
  #recheck(isAffected: (service: RemoteService) => boolean): void {
    const { services } = this.#options;
    for (const [name, { timer }] of this.#states) {
      if (services.find(name) !== undefined) continue;
      timer?.cancel();
      this.#states.delete(name);
    }
    for (const each of services.all()) if (isAffected(each)) this.#requestCheck(each.metadata.name);
  }

  #requestCheck(name: string): void {
    if (this.#closed) return;
    let state = this.#states.get(name);
    if (state === undefined) {
      state = { timer: undefined, isChecking: false, needsRecheck: false, failures: 0, resources: undefined };
      this.#states.set(name, state);
    }
    if (state.isChecking) {
      state.needsRecheck = true;
      return;
    }
    void this.#runCheck(name, state);
  }

  async #runCheck(name: string, state: CheckState): Promise<void> {
    const { services, clock, logger } = this.#options;
    state.timer?.cancel();
    state.isChecking = true;
    // Yield once, so that a burst of events is handled together.
    await Promise.resolve();
    const service = services.find(name);
    if (service !== undefined) {
      const condition = await this.#computeAvailability(service, state);
      const isAvailable = condition.status === "True";
      if (!isAvailable && state.isAvailable !== false)
        this.#outages({ name, reason: condition.reason ?? "" }).value++;
      state.isAvailable = isAvailable;
      state.failures = condition.reason === failedDiscoveryReason ? state.failures + 1 : 0;
      try {
        await this.#updateStatus(service, condition);
      } catch (error) {
        logger.debug("failed to update APIService status; will retry", { name, error: String(error) });
        state.failures++;
      }
    }
    state.isChecking = false;
    if (this.#closed || !this.#states.has(name)) return;
    const waitMs = state.failures === 0 ? checkIntervalMs : backoffMs(retryBackoff, state.failures - 1);
    if (state.needsRecheck) {
      state.needsRecheck = false;
      this.#requestCheck(name);
    } else state.timer = clock.setTimer(waitMs, () => this.#requestCheck(name));
  }

  async #computeAvailability(service: RemoteService, state: CheckState): Promise<Availability> {
    const { registry, onChange } = this.#options;
    let resources: ListedResource[] | undefined;
    let availability = checkServiceEndpoints(registry, service);
    if (availability === undefined) {
      try {
        resources = await this.#fetchResources(service);
        availability = checksPassed;
      } catch (error) {
        availability = { status: "False", reason: failedDiscoveryReason, message: errorMessage(error) };
      }
    }
    if (JSON.stringify(resources) !== JSON.stringify(state.resources)) {
      state.resources = resources;
      onChange();
    }
    return availability;
  }

  /** Fetches the server's APIResourceList. Errors have upstream's messages. */
  async #fetchResources(service: RemoteService): Promise<ListedResource[] | undefined> {
    const { group, version, service: serviceRef } = service.spec;
    const target = `/apis/${group}/${version}`;
    const url = `https://${serviceRef.name}.${serviceRef.namespace}.svc:${serviceRef.port ?? 443}${target}`;
    const signal = AbortSignal.timeout(probeTimeoutMs);
    let text = "";
    try {
      const headers = { accept: "application/json" };
      const user = { name: "system:kube-aggregator", groups: ["system:masters"] };
      const request = { method: "GET", target, headers, body: new Uint8Array(), signal, user };
      const reply = await this.#options.caller.send(service, request);
      const status = reply.statusCode ?? 0;
      text = (await readBody(reply, maxResponseBytes)).toString("utf8");
      if (status < 200 || status > 299) throw new BadStatusError(`bad status from ${url}: ${status}`);
    } catch (error) {
      const detail =
        error instanceof BadStatusError
          ? error.message
          : `Get ${JSON.stringify(url)}: ${goNetworkError(error)}`;
      throw new Error(`failing or missing response from ${url}: ${detail}`, { cause: error });
    }
    // Any successful response makes the server available, even one without a resource list.
    return tryParseJson(resourceListSchema, text)?.resources;
  }

  async #updateStatus(service: RemoteService, condition: Availability): Promise<void> {
    const { backend, handler, clock } = this.#options;
    const conditions = withAvailability(service, condition, timestamp(clock.nowMs()));
    if (conditions === undefined) return;
    const status = await backend.status();
    if (!status.ready || designatedWriter(status)?.id !== status.memberId) return;
    const path = `/apis/apiregistration.k8s.io/v1/apiservices/${service.metadata.name}/status`;
    const patch = { metadata: { uid: service.metadata.uid }, status: { conditions } };
    const response = await loopback(handler, "PATCH", path, patch, { fenceTerm: status.term });
    if (response.status >= 300 && response.status !== 404 && response.status !== 409)
      throw new Error(`${response.status} ${response.text}`);
  }
}

class BadStatusError extends Error {}
