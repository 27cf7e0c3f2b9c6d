/**
 * Simulates a cluster from the viewpoint of node n1. It runs the real node observer and the node lifecycle and taint
 * eviction controllers against in-memory objects, in simulated time. Keys are planned only when they were enqueued, so
 * a missing trigger or timer fails a test.
 */
import type { Reachability } from "#kube/contracts/host-reachability.ts";
import { podFailoverSeconds, unreachableTolerationSeconds } from "#kube/contracts/pod-failover.ts";
import { leases, nodes, pods, services } from "#kube/kinds/resources.ts";
import type { Resource } from "#kube/kinds/object.ts";
import type { Controller, PortProbeResult } from "#control-plane/controllers/controller.ts";
import { readiness } from "#control-plane/controllers/nodes/node-conditions.ts";
import { nodeLifecycleController } from "#control-plane/controllers/nodes/node-lifecycle.ts";
import { unreachableTaint } from "#control-plane/controllers/nodes/node-taints.ts";
import { taintEvictionController } from "#control-plane/controllers/nodes/taint-eviction.ts";
import { isPodReady } from "#control-plane/controllers/pod.ts";
import { World } from "#control-plane/controllers/transcript.test-support.ts";
import { NodeObserver } from "./node-observer.ts";
import type { PeerStatus } from "./options.ts";

export interface Host {
  reach: Reachability | undefined;
  /** Whether the node's datastore replica and kubelet can reach the leader. */
  isConnected: boolean;
  kubelet: PortProbeResult;
  pod: PortProbeResult;
}

export const healthy: Host = { reach: "direct", isConnected: true, kubelet: "answered", pod: "answered" };
const stepMs = 500;
const ready = [{ type: "Ready", status: "True" }];

/** Nodes named n… have a datastore replica, and w… are workers. Each runs one pod of the same name behind a Service. */
export class SimulatedCluster {
  readonly world = new World();
  /** The number of ports probed so far. */
  probes = 0;
  /** The flush time that every replica reports. */
  flushMs = 0;
  readonly #hosts = new Map<string, Host & { lastContactMs: number }>();
  readonly #observer: NodeObserver;
  #loops: { controller: Controller; dueMs: Map<string, number> }[] = [];
  #timer: { dueMs: number; callback(): void } | undefined;
  #leader: string | undefined;
  #term = 0;
  #termStartMs = 0;
  #onHostChange: ((name: string) => void) | undefined;
  #onPeers: ((status: PeerStatus) => void) | undefined;

  constructor(hosts: Record<string, Host>, leader = "n1") {
    const { world } = this;
    this.#observer = new NodeObserver({
      clock: {
        nowMs: () => world.nowMs + world.wallClockErrorMs,
        monotonicMs: () => world.nowMs,
        setTimer: (delayMs, callback) => {
          this.#timer = { dueMs: world.nowMs + delayMs, callback };
          return { cancel: () => (this.#timer = undefined) };
        },
      },
      machines: {
        reachOf: (name) => this.#hosts.get(name)?.reach,
        onChange: (callback) => {
          this.#onHostChange = callback;
          return () => (this.#onHostChange = undefined);
        },
      },
      onPeers: (callback) => {
        this.#onPeers = callback;
        return () => (this.#onPeers = undefined);
      },
    });
    world.respond = (action) =>
      (action.type === "probePorts" ? action.targets : []).map(({ address, port }) => {
        this.probes++;
        return this.#hosts.get(address)?.[port === 10_250 ? "kubelet" : "pod"];
      });
    this.put(services, "web", { spec: { selector: { app: "web" }, ports: [{ port: 80 }] } });
    for (const [name, host] of Object.entries({ n1: { ...healthy, reach: undefined }, ...hosts })) {
      this.#sendHeartbeat(name);
      this.addPod(name, name);
      this.set(name, host);
    }
    this.elect(leader);
  }

  put(resource: Resource, name: string, body: object): void {
    this.world.put(resource, { metadata: { name, namespace: "default", labels: { app: "web" } }, ...body });
  }

  addPod(
    name: string,
    nodeName: string,
    tolerationSeconds = unreachableTolerationSeconds(podFailoverSeconds.default),
  ): void {
    this.put(pods, name, {
      spec: {
        nodeName,
        containers: [],
        tolerations: [{ ...unreachableTaint, operator: "Exists", tolerationSeconds }],
      },
      status: { phase: "Running", podIP: nodeName, conditions: ready },
    });
  }

  set(name: string, host: Host): void {
    const before = this.#hosts.get(name);
    this.#hosts.set(name, { ...host, lastContactMs: before?.lastContactMs ?? -Infinity });
    if (before?.reach !== host.reach) this.#onHostChange?.(name);
  }

  /** Starts a new term. If `leader` is undefined, the cluster has no leader. */
  elect(leader: string | undefined): void {
    this.#leader = leader;
    this.#term++;
    this.#termStartMs = this.world.nowMs;
    this.#publishPeerStatus();
    const controllers =
      leader === "n1" ? [nodeLifecycleController(this.#observer), taintEvictionController()] : [];
    this.#loops = controllers.map((controller) => {
      const dueMs = new Map([...this.#hosts.keys()].map((name) => [name, 0]));
      controller.subscribe?.((name) => dueMs.set(name, 0), this.world);
      return { controller, dueMs };
    });
  }

  advance(seconds: number): void {
    for (let step = 0; step < (seconds * 1000) / stepMs; step++) {
      this.#planDue();
      this.world.nowMs += stepMs;
      if (this.#timer !== undefined && this.#timer.dueMs <= this.world.nowMs) this.#timer.callback();
      for (const [name, host] of this.#hosts) {
        if (!host.isConnected || this.#leader === undefined) continue;
        const wasDisconnected = this.world.nowMs - host.lastContactMs > stepMs;
        if (wasDisconnected || this.world.nowMs % (isWorker(name) ? 4000 : 20_000) === 0)
          this.#sendHeartbeat(name);
        host.lastContactMs = this.world.nowMs;
      }
      this.#publishPeerStatus();
      this.#planDue();
    }
  }

  pod(name: string): "ready" | "not ready" | "evicted" {
    const pod = this.world.get(pods, "default", name);
    if (pod === undefined) return "evicted";
    return isPodReady(pod) ? "ready" : "not ready";
  }

  node(name: string): string | undefined {
    return readiness(this.world.get(nodes, undefined, name));
  }

  /** Advances time until the pod reaches the state. Returns Infinity if it does not within ten minutes. */
  secondsUntil(name: string, state: "not ready" | "evicted"): number {
    for (let seconds = 0; seconds < 600; seconds++) {
      if (this.pod(name) === state) return seconds;
      this.advance(1);
    }
    return Infinity;
  }

  #sendHeartbeat(name: string): void {
    const status = {
      conditions: ready,
      addresses: [{ type: "InternalIP", address: name }],
      daemonEndpoints: { kubeletEndpoint: { Port: 10_250 } },
    };
    if (this.node(name) !== "True")
      this.world.put(nodes, { metadata: { name }, ...this.world.get(nodes, undefined, name), status });
    this.put(leases, name, {
      metadata: { name, namespace: "kube-node-lease" },
      spec: {
        renewTime: new Date(this.world.nowMs).toISOString(),
        leaseDurationSeconds: isWorker(name) ? 12 : 40,
      },
    });
    this.#enqueue(name);
  }

  #publishPeerStatus(): void {
    const members = [...this.#hosts]
      .filter(([name]) => !isWorker(name))
      .map(([name, { lastContactMs }]) => ({
        name,
        online: this.world.nowMs - Math.max(lastContactMs, this.#termStartMs) < 3000,
        lagEntries: lastContactMs >= this.#termStartMs ? 0 : -1,
        isLeader: name === this.#leader,
        flushMs: this.flushMs,
      }));
    this.#onPeers?.({ ready: this.#leader !== undefined, term: this.#term, members });
  }

  #enqueue(name: string): void {
    for (const { dueMs } of this.#loops) dueMs.set(name, 0);
  }

  #planDue(): void {
    const { world } = this;
    for (const { controller, dueMs } of this.#loops)
      for (const [name, atMs] of dueMs) {
        if (atMs > world.nowMs) continue;
        const before = world.get(nodes, undefined, name);
        const delays = world
          .runOnce(controller, name)
          .map((line) => Number(/^requeue after (\d+)/.exec(line)?.[1] ?? Infinity));
        dueMs.set(name, world.nowMs + Math.min(...delays));
        if (world.get(nodes, undefined, name) !== before) this.#enqueue(name);
      }
  }
}

function isWorker(name: string): boolean {
  return name.startsWith("w");
}
