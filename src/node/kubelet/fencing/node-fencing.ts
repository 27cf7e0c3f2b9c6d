/**
 * The node's entry point to fencing (see DESIGN.md). Loads the implementation only if a previous process left a promise
 * outstanding or the leader requests one. Lives as long as the process, because the kubelet may wait indefinitely for
 * the API server.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "#lib/base/ports.ts";
import { isShuttingDown } from "#lib/host/processes.ts";
import { fencingCondition, requestedSparedPods } from "#kube/contracts/fencing.ts";
import type { Node, Pod } from "../types.ts";
import type { FencingGuard } from "./guard.ts";
import type { FencedAgent } from "./host.ts";
import type { FencingRenewer } from "./renewer.ts";

export class NodeFencing {
  readonly #marker: string;
  readonly #logger: Logger;
  #guard: FencingGuard | undefined;
  #agent: FencedAgent | undefined;
  #renewer: FencingRenewer | undefined;

  /** Resumes enforcing any promise made by a previous process with this data directory. */
  static async resume(dataDir: string, logger: Logger): Promise<NodeFencing> {
    const fencing = new NodeFencing(dataDir, logger);
    if (existsSync(fencing.#marker)) await fencing.#load();
    return fencing;
  }

  private constructor(dataDir: string, logger: Logger) {
    this.#marker = join(dataDir, "fencing");
    this.#logger = logger;
  }

  /** True if the cluster may hold a promise. In that case, fencing renews the node's Lease. */
  get hasPromise(): boolean {
    return this.#guard?.hasPromise === true;
  }

  /** The UIDs of the pods that must stop because the promise has expired, and that may still be running. */
  get expiredPods(): readonly string[] {
    return this.#guard?.hasExpired ? this.#guard.covered : [];
  }

  get isLoaded(): boolean {
    return this.#guard !== undefined;
  }

  /** Must be called before the kubelet starts any pod. */
  async attach(agent: FencedAgent): Promise<void> {
    this.#agent = agent;
    if (this.hasPromise) await this.#load();
  }

  /** Handles a change to this node's Node object. */
  observe(node: Node): void {
    if (this.#renewer) this.#renewer.requestSync();
    else if (
      requestedSparedPods(node) ||
      node.status?.conditions?.some(({ type }) => type === fencingCondition)
    )
      this.#load().catch((error: unknown) =>
        this.#logger.error("failed to start fencing", { error: String(error) }),
      );
  }

  /** Returns whether a container of the pod may start. Must be called immediately before each start. */
  permit(pod: Pod): boolean {
    return this.#renewer?.permit(pod) ?? true;
  }

  /** Must be called while the API server and the container runtime are still available. */
  async detach(isHostShutdown = false): Promise<void> {
    this.#agent = undefined;
    if (!this.#renewer) return;
    await (isHostShutdown || (await isShuttingDown()) ? this.#renewer.shutDown() : this.#renewer.close());
  }

  /**
   * If the promise was not withdrawn, kills the covered pods to avoid a watchdog reset. Returns the number of those
   * pods.
   */
  async close(): Promise<number> {
    if (this.#agent) await this.detach();
    const count = this.#guard?.covered.length ?? 0;
    await this.#guard?.close();
    return count;
  }

  async #load(): Promise<void> {
    const { startGuard, startRenewer } = await import("./host.ts");
    this.#guard ??= startGuard(this.#marker, this.#logger);
    if (this.#agent) this.#renewer ??= startRenewer(this.#agent, this.#guard, this.#logger);
  }
}
