/**
 * Simulates the Trivet process on one machine. It wires the real node registration, fencing and controller manager as
 * `main` does, but with simulated I/O. With fencing, a node that cannot renew its Lease stops its StatefulSet pods, or
 * is reset by its watchdog, so that they can safely start elsewhere.
 */

import { FencingGuard } from "#node/kubelet/fencing/guard.ts";
import { FencingRenewer } from "#node/kubelet/fencing/renewer.ts";
import { Registration } from "#node/kubelet/node/registration.ts";
import type { Logger } from "#lib/base/ports.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { nodeObject } from "#lab/hollow/plan.ts";
import { leaseTimes } from "#node/kubelet/lease-times.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import type { NodeStatus } from "#kube/kinds/types/core-v1.d.ts";
import { ApiLink } from "./api-link.ts";
import type { Machine } from "./machine.ts";
import { PodRunner } from "./pod-runner.ts";
import { connect } from "./port-probes.ts";
import { Probes } from "./probes.ts";
import type { ProcessClock } from "./process-clock.ts";
import type { SiteContext } from "./site-context.ts";

const pollIntervalMs = 200;

export class NodeProcess {
  readonly clock: ProcessClock;
  readonly link: ApiLink;
  hasAgent = false;
  readonly #site: SiteContext;
  readonly #machine: Machine;
  readonly #client: ApiClient;
  readonly #logger: Logger;
  readonly #probes: Probes;
  readonly #guard: FencingGuard | undefined;
  #renewer: FencingRenewer | undefined;

  constructor(site: SiteContext, machine: Machine, clock: ProcessClock) {
    this.clock = clock;
    this.#site = site;
    this.#machine = machine;
    this.#logger = site.world.loggerOf(`${machine.name}: `);
    this.#probes = new Probes(site, machine, clock);
    this.link = new ApiLink(site, machine, clock);
    const user = { name: "system:admin", groups: ["system:masters"] };
    this.#client = createClient({ transport: this.link.handler, userAgent: "trivet", user, clock });
    if (!machine.isUpstream)
      this.#guard = new FencingGuard({
        clock,
        logger: this.#logger,
        watchdog: machine.watchdog,
        store: { load: () => machine.guardState, save: (duty) => (machine.guardState = duty) },
        kill: (uid) => machine.stopPod(uid),
      });
    void this.#start();
  }

  /** Shuts down gracefully, as on SIGTERM. */
  async stop(): Promise<void> {
    await this.clock.sleep(0);
    await this.#renewer?.close();
    await this.#guard?.close();
    this.#machine.killProcess();
  }

  kill(): void {
    this.clock.kill();
    this.link.cutWatches();
  }

  async #start(): Promise<void> {
    if (!this.#machine.isWorker) {
      while (!this.link.isOpen) await this.clock.sleep(pollIntervalMs);
      this.#startManager();
    }
    await this.clock.sleep(this.#site.random.between(300, 2000));
    this.#probes.start();
    this.#startAgent();
  }

  #startManager(): void {
    const { quorum, random, world } = this.#site;
    const machine = this.#machine;
    startManager({
      client: this.#client,
      clock: this.clock,
      random,
      logger: this.#logger,
      nodeName: machine.name,
      clusterCidr: "10.42.0.0/16",
      serviceCidr: "10.43.0.0/16",
      trust: { rootCa: () => "simulated" },
      machines: this.#probes,
      onPeers: this.#subscription(() => quorum.statusFor(machine)),
      onLeadership: this.#subscription(() => ({
        leading: quorum.elected === machine,
        term: world.backend.term,
      })),
      probePort: async (address) => {
        const { answer, afterMs } = connect(this.#site, machine, address);
        await this.clock.sleep(afterMs);
        return answer;
      },
    });
  }

  #startAgent(): void {
    const [machine, guard, clock] = [this.#machine, this.#guard, this.clock];
    const common = {
      client: this.#client,
      clock,
      random: this.#site.random,
      logger: this.#logger,
      nodeName: machine.name,
      ...(machine.isWorker ? leaseTimes.alone : leaseTimes.seenByPeers),
    };
    const runner = new PodRunner({
      ...common,
      machine,
      permit: (pod) => this.#renewer?.permit(pod) ?? true,
    });
    const registration = new Registration({
      ...common,
      labels: {
        "kubernetes.io/hostname": machine.name,
        ...(machine.isWorker ? {} : { "node-role.kubernetes.io/control-plane": "" }),
      },
      statusIntervalMs: 10_000,
      fencing: guard && {
        get hasPromise() {
          return guard.hasPromise;
        },
        observe: () => this.#renewer?.requestSync(),
      },
      status: async (old) => healthyStatus(machine, old),
      onStatus: () => undefined,
    });
    if (guard !== undefined)
      this.#renewer = new FencingRenewer({
        ...common,
        guard,
        node: () => registration.watchedNode,
        pods: () => runner.pods(),
        stop: (uid, graceSeconds) => runner.stop(uid, graceSeconds),
        onPermit: () => runner.sync(),
      });
    registration.start();
    this.hasAgent = true;
  }

  /** Reports the current value to a subscriber, and then each change with a short delay, as the replica thread does. */
  #subscription<T>(read: () => T): (callback: (value: T) => void) => () => void {
    return (callback) => {
      let lastReported = "";
      const poll = (): void => {
        const value = read();
        const text = JSON.stringify(value);
        if (text !== lastReported) callback(value);
        lastReported = text;
      };
      poll();
      this.clock.every(pollIntervalMs, poll);
      return () => undefined;
    };
  }
}

/** Unchanged conditions keep their transition time. Otherwise every status check would write a heartbeat. */
function healthyStatus(machine: Machine, old: NodeStatus | undefined): NodeStatus {
  const status = nodeObject(machine, machine.nowMs())["status"] as NodeStatus;
  for (const each of status.conditions ?? []) {
    const same = old?.conditions?.find((other) => other.type === each.type && other.status === each.status);
    if (same?.lastTransitionTime !== undefined) each.lastTransitionTime = same.lastTransitionTime;
  }
  return { ...status, daemonEndpoints: { kubeletEndpoint: { Port: 10_250 } } };
}
