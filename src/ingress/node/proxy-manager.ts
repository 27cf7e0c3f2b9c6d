/**
 * Runs on every node that runs pods: applies the ingress controller's latest routing table to the node's proxy (nginx),
 * and reports the served ports in an annotation on the Node. Until a table arrives, a running proxy is left unchanged.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { isAddonEnabled } from "#addons/manager/state.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import type { AvoidedAddresses, Clock, Logger, Timer } from "#lib/base/ports.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Client } from "#kube/client/types.ts";
import { builtIn, fieldManager } from "../control/resources.ts";
import { portsAnnotation, reloadKey } from "../names.ts";
import type { Endpoint, Table } from "../plan/model.ts";
import { hasRunIn, Proxy, removeProxy, unservedPorts } from "./proxy.ts";
import type { PortStates } from "./proxy.ts";
import { watchTable } from "./subscription.ts";
import { frameIn } from "../plan/model.ts";

export interface ProxyManagerOptions {
  nodeName: string;
  dir: string;
  /** The client and the transport have at least the node's permissions. */
  client: Client;
  transport: HttpHandler;
  /** Returns true if the add-on's Service exists. Call `refresh` when that changes. */
  hasService: () => boolean;
  /** The endpoint addresses on nodes that this node cannot reach. */
  avoidedAddresses: AvoidedAddresses;
  clock: Clock;
  logger: Logger;
  /** The interval of the periodic resync. Defaults to one minute. */
  resyncMs?: number;
}

interface ActiveProxy {
  proxy: Proxy;
  stop: AbortController;
  subscription: Promise<void>;
  table?: Table;
}

const bindRetryIntervalMs = 5_000;

export class ProxyManager {
  readonly #options: ProxyManagerOptions;
  readonly #events: EventRecorder;
  /** The reconcilers are separate, so that a hanging API call never prevents the restart of a dead proxy. */
  readonly #proxyReconciler: Reconciler;
  readonly #apiReconciler: Reconciler;
  readonly #unsubscribe: () => void;
  #active: ActiveProxy | undefined;
  #isEnabled: boolean | undefined;
  #states: PortStates | undefined;
  #lastAnnotation: string | null | undefined;
  #retry: Timer | undefined;

  constructor(options: ProxyManagerOptions) {
    this.#options = options;
    this.#events = createEventRecorder({ ...options, component: fieldManager, host: options.nodeName });
    const timing = { resyncMs: 60_000, ...options, coalesceMs: 0 };
    this.#proxyReconciler = new Reconciler({ ...timing, name: "running the ingress proxy" }, () =>
      this.#reconcileProxy(),
    );
    this.#apiReconciler = new Reconciler({ ...timing, name: "reporting the ingress proxy status" }, () =>
      this.#syncWithApi(),
    );
    this.#unsubscribe = options.avoidedAddresses.onAvoidance(() => this.#proxyReconciler.trigger());
    this.refresh();
  }

  refresh(): void {
    this.#apiReconciler.trigger();
  }

  /** Stops managing the proxy. nginx keeps running. */
  async close(): Promise<void> {
    this.#unsubscribe();
    this.#active?.stop.abort();
    await Promise.all([
      this.#proxyReconciler.close(),
      this.#apiReconciler.close(),
      this.#active?.subscription,
    ]);
    this.#retry?.cancel();
    this.#active?.proxy.release();
  }

  async #syncWithApi(): Promise<void> {
    const { client, nodeName, hasService } = this.#options;
    // Deleting the Service must not stop the proxies while the add-on is enabled.
    const isEnabled =
      hasService() || (this.#isEnabled !== false && (await isAddonEnabled(client, "ingress")));
    if (isEnabled !== this.#isEnabled) this.#proxyReconciler.trigger();
    this.#isEnabled = isEnabled;
    const annotation = isEnabled ? this.#states && annotationOf(this.#states) : null;
    if (annotation === undefined || annotation === this.#lastAnnotation) return;
    await client.patch(builtIn.Node, undefined, nodeName, "merge", {
      metadata: { annotations: { [portsAnnotation]: annotation } },
    });
    this.#lastAnnotation = annotation;
  }

  async #reconcileProxy(): Promise<void> {
    if (this.#isEnabled === undefined) return;
    if (!this.#isEnabled) return this.#remove();
    const { proxy, table } = (this.#active ??= this.#activate());
    if (table === undefined) return;
    try {
      const reported = new Set(proxy.rejectedFiles.keys());
      this.#setPortStates(await proxy.serve(withoutUnreachable(table, this.#options.avoidedAddresses)));
      for (const [file, reason] of proxy.rejectedFiles)
        if (!reported.has(file))
          this.#warn(`a certificate or CA bundle was replaced by the placeholder: ${reason}`);
    } catch (error) {
      const { ports } = frameIn(table);
      const served = proxy.ports;
      const message = errorMessage(error);
      this.#setPortStates({
        ...Object.fromEntries(ports.map(({ port }) => [port, served.includes(port) ? null : message])),
        ...(served.length > 0 && {
          [reloadKey]: `routes that need a new nginx configuration are closed: ${message}`,
        }),
      });
      throw error;
    }
  }

  #activate(): ActiveProxy {
    const stop = new AbortController();
    const { dir, clock } = this.#options;
    const proxy = new Proxy(dir, stop.signal, () => this.#proxyReconciler.trigger(), clock);
    const onTable = (table: Table): void => {
      if (this.#active?.stop === stop) this.#active.table = table;
      this.#proxyReconciler.trigger();
    };
    return {
      proxy,
      stop,
      subscription: watchTable(this.#options, stop.signal, onTable, () => this.refresh()),
    };
  }

  async #remove(): Promise<void> {
    const { dir } = this.#options;
    const active = this.#active;
    active?.stop.abort();
    [this.#active, this.#states] = [undefined, undefined];
    await active?.subscription;
    active?.proxy.release();
    // If no proxy has run in the directory, a `trivet enable` in progress is preparing it.
    if (active !== undefined || hasRunIn(dir)) await removeProxy(dir);
  }

  #setPortStates(states: PortStates): void {
    const portErrors = new Set(Object.values(states).filter((each) => each !== null));
    for (const portError of portErrors.difference(new Set(Object.values(this.#states ?? {}))))
      this.#warn(portError);
    this.#states = states;
    this.#retry?.cancel();
    if (unservedPorts(states).length > 0)
      this.#retry = this.#options.clock.setTimer(bindRetryIntervalMs, () => this.#proxyReconciler.trigger());
    if (annotationOf(states) !== this.#lastAnnotation) this.refresh();
  }

  #warn(message: string): void {
    const name = this.#options.nodeName;
    this.#events.event(
      { apiVersion: "v1", kind: "Node", name, uid: name },
      "Warning",
      "IngressNotServed",
      message,
    );
  }
}

/** The released format has an empty string for a port that is served. */
function annotationOf(states: PortStates): string {
  return JSON.stringify(states, (_, value: unknown) => value ?? "");
}

/** Removes endpoints on nodes that this node cannot reach, unless their backend has no other endpoints. */
function withoutUnreachable(table: Table, { avoidance }: AvoidedAddresses): Table {
  let changed: Map<string, string> | undefined;
  for (const [key, value] of table) {
    if (!key.startsWith("backend ") || !value.includes("},{")) continue;
    const all = JSON.parse(value) as Endpoint[];
    const reachable = all.filter(({ ip }) => !avoidance.covers(ip));
    if (reachable.length > 0 && reachable.length < all.length)
      (changed ??= new Map(table)).set(key, JSON.stringify(reachable));
  }
  return changed ?? table;
}
