/**
 * Tests whether the node can start pods, by starting and removing one sandbox. A runtime that reports itself ready can
 * still fail on every pod, because of its snapshotter, cgroups, runc or a CNI plugin.
 *
 * A failure does not make the node NotReady: that would evict the pods that still run.
 */
import { randomUUID } from "node:crypto";
import { sleep, waitUntil, withTimeout } from "#lib/async/wait.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import type { AgentContext } from "../context.ts";
import { errorDetails } from "#lib/grpc/errors.ts";
import { isUnavailable } from "../cri/runtime-client.ts";
import { sandboxConfig } from "../cri/sandbox-config.ts";
import { runtimeProblem } from "../plan/node-status.ts";
import type { Pod } from "../types.ts";

type ProbeContext = Pick<AgentContext, "cgroups" | "clock" | "cni" | "logger" | "runtime">;

const name = "trivet-sandbox-probe";
/** Without a pod's labels, the sandbox is invisible to the pod workers. */
const labels = { "trivet.dev/sandbox-probe": "true" };
const retryBackoff = { initialMs: 200, maxMs: 30_000 };
const recheckIntervalMs = 30_000;
const closeTimeoutMs = 3_000;
/** While a CNI plugin fails, containerd cannot remove the failed sandboxes either. */
const leftoversMax = 3;

export class SandboxProbe {
  readonly #context: ProbeContext;
  readonly #onResult: (problem: string | undefined) => void;
  readonly #closed = new AbortController();
  #isStarted = false;
  /** False if only the sandboxes and the cgroup of earlier probes are left to remove. */
  #isDue = false;
  #problem: string | undefined;
  #running: Promise<void> | undefined;
  #nextRecheckMs = -Infinity;

  constructor(context: ProbeContext, onResult: (problem: string | undefined) => void) {
    this.#context = context;
    this.#onResult = onResult;
  }

  /** Why no pod can start. Undefined until a failure is confirmed. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Records why the pod network is not being set up. Has no effect after `start`. */
  reportNetworkFailure(message: string): void {
    if (!this.#isStarted) this.#report(message);
  }

  /** Call this once the pod network is set up. */
  start(): void {
    this.#isStarted = true;
    this.#run();
  }

  /** Call this when a pod's sandbox has failed, to learn whether the pod or the node is the cause. */
  recheck(): void {
    const nowMs = this.#context.clock.monotonicMs();
    if (!this.#isStarted || nowMs < this.#nextRecheckMs) return;
    this.#nextRecheckMs = nowMs + recheckIntervalMs;
    this.#run();
  }

  /** The next probe removes a sandbox that an interrupted one has left. */
  async close(): Promise<void> {
    this.#closed.abort();
    if (this.#running) await withTimeout(this.#running, closeTimeoutMs, this.#context.clock);
  }

  #run(): void {
    this.#isDue = true;
    this.#running ??= this.#probeUntilSuccess().finally(() => (this.#running = undefined));
  }

  async #probeUntilSuccess(): Promise<void> {
    const { signal } = this.#closed;
    const { cgroups, clock } = this.#context;
    for (let failures = 0, cleanUps = 0; !signal.aborted;) {
      try {
        if (this.#isDue) {
          await this.#probe();
          this.#isDue = false;
          this.#report(undefined);
        }
        if ((await this.#removeSandboxes()) === 0 && (await cgroups.destroy(name)) && !this.#isDue) return;
        cleanUps++;
      } catch (error) {
        this.#isDue = true;
        // The Ready condition covers a runtime that is down. A single failure may be the result of its restart.
        if (!isUnavailable(error) && failures++ > 0)
          this.#report(errorDetails(error).replace(/ "[\da-f]{64}"/g, ""));
      }
      await sleep(backoffMs(retryBackoff, failures + cleanUps), { clock, signal }).catch(() => undefined);
    }
  }

  async #probe(): Promise<void> {
    const { cgroups, cni, runtime } = this.#context;
    await cni?.prepareSandbox();
    const pod: Pod = {
      metadata: { name, namespace: "kube-system", uid: name },
      // A third-party CNI plugin may not be installed yet, and may reject a sandbox that has no Pod.
      spec: { containers: [], hostNetwork: cni?.hasOtherPlugins() ?? false },
    };
    if ((await this.#removeSandboxes()) >= leftoversMax && this.#problem !== undefined)
      throw new Error(this.#problem);
    try {
      await cgroups.create(pod);
      await waitForNetwork(this.#context, pod, this.#closed.signal);
      const config = sandboxConfig({
        // A leftover sandbox reserves its UID.
        pod: { ...pod, metadata: { ...pod.metadata, uid: randomUUID() } },
        attempt: 0,
        logDirectory: "",
        dns: { servers: ["127.0.0.1"], searches: [], options: [] },
        clusterDomain: "",
        cgroupParent: cgroups.podPath(pod),
      });
      await runtime.runSandbox({ ...config, labels });
    } finally {
      await this.#removeSandboxes();
    }
  }

  /** Returns the number of sandboxes that could not be removed. */
  async #removeSandboxes(): Promise<number> {
    const { logger, runtime } = this.#context;
    let leftovers = 0;
    for (const { id } of await runtime.listSandboxes(labels))
      try {
        await runtime.stopSandbox(id);
        await runtime.removeSandbox(id);
      } catch (error) {
        logger.warn("failed to remove the test sandbox", { error: errorDetails(error) });
        leftovers++;
      }
    return leftovers;
  }

  #report(problem: string | undefined): void {
    if (this.#closed.signal.aborted) return;
    if (problem !== undefined && problem !== this.#problem)
      this.#context.logger.error("the node cannot start pods", { error: problem });
    this.#problem = problem;
    this.#onResult(problem);
  }
}

/** containerd loads a new CNI configuration asynchronously. After the timeout, the sandbox fails with the cause. */
async function waitForNetwork(
  { clock, runtime }: ProbeContext,
  pod: Pod,
  signal: AbortSignal,
): Promise<void> {
  const isReady = async (): Promise<boolean> => runtimeProblem(await runtime.conditions()) === undefined;
  if (!pod.spec.hostNetwork) await waitUntil(isReady, { timeoutMs: 3_000, clock, signal });
}
