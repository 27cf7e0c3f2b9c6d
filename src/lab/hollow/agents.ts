/**
 * Simulates the kubelets of many hollow nodes (nodes without containers, as in Kubemark) in one process. It registers
 * the nodes, renews their Leases, and moves their pods through the pod lifecycle. The nodes share one informer and a
 * bounded number of concurrent writes. The API server receives the writes that as many real kubelets would send.
 */
import { isDeepStrictEqual } from "node:util";
import { ignoreReasons, StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger, Random, Timer } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import type { Client } from "#kube/client/types.ts";
import { WorkQueue } from "#lib/async/work-queue.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { microTimestamp } from "#kube/kinds/time.ts";
import { leases, nodes, pods } from "#kube/kinds/resources.ts";
import { crashingStatus, failureStep, isCrashing } from "./failures.ts";
import type { FailureStep } from "./failures.ts";
import { randomDurationMs, finishedStatus, hostIp, nextStep, nodeObject, runningStatus } from "./plan.ts";
import type { HollowDelays, HollowNode, HollowPod, HollowStep } from "./plan.ts";

const leaseNamespace = "kube-node-lease";
const leaseSeconds = 40;
const renewIntervalMs = 10_000;
/** About as many writes as a client with a few connections has in flight. */
const parallelWrites = 64;

export interface HollowOptions {
  client: Client;
  clock: Clock;
  random: Random;
  logger: Logger;
  count: number;
  /** Node names are this prefix followed by a number. Defaults to "hollow-". */
  prefix?: string;
  delays: HollowDelays;
}

export class HollowAgents {
  readonly #options: HollowOptions;
  readonly #queue: WorkQueue;
  readonly #nodes = new Map<string, HollowNode>();
  readonly #leases = new Map<string, KubeObject>();
  /** Each pod's next step and its due time, by pod key. */
  readonly #due = new Map<string, { step: HollowStep | FailureStep; uid: string; atMs: number }>();
  #informer: IndexedInformer<HollowPod> | undefined;
  #timers = new Set<Timer>();
  #nextPodAddress = 0;
  #closed = false;

  constructor(options: HollowOptions) {
    this.#options = options;
    this.#queue = new WorkQueue({ clock: options.clock, backoffFirstMs: 100 });
  }

  /** Resolves when all nodes are registered. Existing Nodes with the same names are adopted. */
  async start(onRegistered: (count: number) => void = () => undefined): Promise<void> {
    const { count, prefix = "hollow-", client, clock, logger } = this.#options;
    const pending = Array.from({ length: count }, (_, index) => ({ name: `${prefix}${index}`, index }));
    await inParallel(pending, async (node) => {
      await this.#register(node);
      this.#nodes.set(node.name, node);
      onRegistered(this.#nodes.size);
    });
    this.#informer = createInformer<HollowPod>({ client, resource: pods, clock, logger });
    this.#informer.onChange((pod, old) => this.#onPod(pod, old));
    for (let worker = 0; worker < parallelWrites; worker++) void this.#runWorker();
    await this.#informer.whenSynced();
  }

  /** The number of pods that have a pending step. */
  get pendingPods(): number {
    return this.#due.size;
  }

  stop(): void {
    this.#closed = true;
    this.#informer?.stop();
    this.#queue.close();
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
  }

  /** Deletes the nodes; the control plane then removes their pods. */
  async remove(): Promise<void> {
    await inParallel([...this.#nodes.keys()], async (name) => {
      await this.#options.client.delete(nodes, undefined, name).catch(ignoreNotFoundOrConflict);
    });
  }

  async #register(node: HollowNode): Promise<void> {
    const { client, clock, random } = this.#options;
    const object = nodeObject(node, clock.nowMs());
    try {
      await client.create(nodes, object);
    } catch (error) {
      if (!(error instanceof StatusError) || error.reason !== "AlreadyExists") throw error;
      await client.patch(
        nodes,
        undefined,
        node.name,
        "strategic",
        { status: object["status"] },
        { subresource: "status" },
      );
    }
    await this.#renew(node.name).catch((error: unknown) => this.#logFailure("the lease", node.name, error));
    // Spread the renewals over the interval, as if the kubelets had started at different times.
    this.#schedule(random.integer(renewIntervalMs), () => this.#keepRenewing(node.name));
  }

  #keepRenewing(name: string): void {
    this.#renew(name).catch((error: unknown) => {
      this.#leases.delete(name);
      this.#logFailure("the lease", name, error);
    });
    this.#schedule(renewIntervalMs, () => this.#keepRenewing(name));
  }

  async #renew(name: string): Promise<void> {
    const { client, clock } = this.#options;
    const spec = {
      holderIdentity: name,
      leaseDurationSeconds: leaseSeconds,
      renewTime: microTimestamp(clock.nowMs()),
    };
    const existing =
      this.#leases.get(name) ??
      (await client.get<KubeObject>(leases, leaseNamespace, name).catch(ignoreNotFoundOrConflict));
    const lease =
      existing === undefined
        ? await client.create(leases, {
            apiVersion: "coordination.k8s.io/v1",
            kind: "Lease",
            metadata: { name, namespace: leaseNamespace },
            spec,
          })
        : await client.update(leases, { ...existing, spec });
    this.#leases.set(name, lease);
  }

  #onPod(pod: HollowPod | undefined, old: HollowPod | undefined): void {
    const latest = (pod ?? old) as HollowPod;
    if (!this.#nodes.has(latest.spec?.nodeName ?? "")) return;
    const key = keyOf(latest);
    const step = pod === undefined ? undefined : (failureStep(pod) ?? this.#nextStep(pod));
    if (pod === undefined || step === undefined) {
      this.#due.delete(key);
      return;
    }
    const { uid } = pod.metadata;
    const existing = this.#due.get(key);
    if (existing !== undefined && existing.uid === uid && isDeepStrictEqual(existing.step, step)) return;
    const delayMs = randomDurationMs(step.afterMs, this.#options.random);
    this.#due.set(key, { step, uid, atMs: this.#options.clock.monotonicMs() + delayMs });
    this.#queue.addAfter(key, delayMs);
  }

  #nextStep(pod: HollowPod): HollowStep | undefined {
    const step = nextStep(pod, this.#options.delays);
    return step?.type === "finish" && isCrashing(pod) ? undefined : step;
  }

  async #runWorker(): Promise<void> {
    for (;;) {
      const key = await this.#queue.take();
      if (key === undefined) return;
      try {
        await this.#runStep(key);
        this.#queue.forget(key);
      } catch (error) {
        this.#logFailure("a pod", key, error);
        this.#queue.addRateLimited(key);
      } finally {
        this.#queue.done(key);
      }
    }
  }

  async #runStep(key: string): Promise<void> {
    const { client, clock } = this.#options;
    const due = this.#due.get(key);
    const pod = this.#informer?.get(key);
    if (due === undefined || pod?.metadata.uid !== due.uid) return;
    const leftMs = due.atMs - clock.monotonicMs();
    if (leftMs > 0) {
      this.#queue.addAfter(key, leftMs);
      return;
    }
    const { namespace, name, uid } = pod.metadata;
    if (due.step.type === "remove") {
      const preconditions = uid === undefined ? {} : { preconditions: { uid } };
      await client
        .delete(pods, namespace, name, { gracePeriodSeconds: 0, ...preconditions })
        .catch(ignoreNotFoundOrConflict);
    } else {
      const status =
        due.step.type === "finish"
          ? finishedStatus(pod, due.step.exitCode, clock.nowMs())
          : this.#startedStatus(pod, due.step.type === "crash" ? crashingStatus : runningStatus);
      await client
        .patch(pods, namespace, name, "strategic", { metadata: { uid }, status }, { subresource: "status" })
        .catch(ignoreNotFoundOrConflict);
    }
  }

  #startedStatus(pod: HollowPod, statusOf: typeof runningStatus): object {
    const { index = 0 } = this.#nodes.get(pod.spec?.nodeName ?? "") ?? {};
    // 10.128.0.0/9 does not overlap the default pod CIDR of real nodes.
    const number = this.#nextPodAddress++ % (1 << 22);
    const podIp = pod.status?.podIP ?? `10.${128 + (number >> 16)}.${(number >> 8) & 255}.${number & 255}`;
    return statusOf(pod, podIp, hostIp(index), this.#options.clock.nowMs());
  }

  #schedule(delayMs: number, work: () => void): void {
    if (this.#closed) return;
    const timer = this.#options.clock.setTimer(delayMs, () => {
      this.#timers.delete(timer);
      if (!this.#closed) work();
    });
    this.#timers.add(timer);
  }

  #logFailure(subject: string, key: string, error: unknown): void {
    this.#options.logger.debug(`failed to update ${subject} of a hollow node`, {
      key,
      error: String(error),
    });
  }
}

function keyOf(pod: HollowPod): string {
  return `${pod.metadata.namespace}/${pod.metadata.name}`;
}

const ignoreNotFoundOrConflict = ignoreReasons("NotFound", "Conflict");

async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const pending = items.values();
  await Promise.all(
    Array.from({ length: Math.min(parallelWrites, items.length) }, async () => {
      for (const item of pending) await work(item);
    }),
  );
}
