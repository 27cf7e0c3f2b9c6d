/** Keeps the rules of `compile-guard.ts` in the kernel while the cluster uses replicated storage. */
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Informer } from "#kube/client/types.ts";
import { replicationCondition } from "#kube/contracts/conditions.ts";
import type { Node } from "#network/state/objects.ts";
import { listTables, populatedTableHandle } from "#network/kernel/nftables.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { removeTable, RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import { peerAddresses } from "#network/overlay/compile-overlay.ts";
import { isInRange, storageGuardTable, storagePorts } from "./ports.ts";

interface GuardOptions {
  node: { name: string; nodeIP: string };
  nodes: Informer<Node>;
  /** The WireGuard device, if the cluster has one. */
  relayDevice?: string | undefined;
  run: Runner;
  clock: Clock;
  logger: Logger;
}

const guardWait = { timeoutMs: 5000, intervalMs: 100 };

export class StoragePortGuard {
  readonly #options: GuardOptions;
  readonly #loop: Reconciler;
  #applier: RulesetApplier | undefined;

  constructor(options: GuardOptions) {
    const { nodes, clock, logger } = options;
    this.#options = options;
    this.#loop = new Reconciler(
      { name: "protecting the ports of replicated volumes", clock, logger, coalesceMs: 0, resyncMs: 600_000 },
      () => this.#sync(),
    );
    const relevantPart = (node: Node | undefined): unknown => [
      usesReplication(node),
      node?.status?.addresses,
    ];
    const burst = new BurstTrigger(clock, () => this.#loop.trigger());
    nodes.onChange((current, old) => {
      if (!equalJson(relevantPart(current), relevantPart(old)))
        burst.trigger((current ?? old)!.metadata.name);
    });
    nodes.whenSynced().then(
      () => this.#loop.trigger(),
      () => logger.debug("the node stopped before it had listed the other nodes"),
    );
  }

  get isNeeded(): boolean {
    return this.#options.nodes.list().some(usesReplication);
  }

  /** A pod must not start before this resolves. */
  async protect(): Promise<void> {
    if (this.isNeeded) await requireStorageGuard();
  }

  /** Restores the rules if another process has removed them. */
  repair(): void {
    if (this.#applier?.isLost()) this.#loop.trigger();
  }

  close(): Promise<void> {
    return this.#loop.close();
  }

  async #sync(): Promise<void> {
    const { node, nodes, relayDevice, run, logger } = this.#options;
    if (!nodes.synced) return;
    if (!this.isNeeded) {
      this.#applier = undefined;
      return removeStorageGuard(run);
    }
    const { compileStorageGuard } = await import("./compile-guard.ts");
    this.#applier ??= new RulesetApplier(run, logger);
    await this.#applier.apply(
      compileStorageGuard(node.nodeIP, peerAddresses(nodes.list(), node), relayDevice),
    );
  }
}

/** The leader keeps the condition while the add-on is enabled or a replicated volume exists. */
export function usesReplication(node: Node | undefined): boolean {
  return node?.status?.conditions?.some(({ type }) => type === replicationCondition) === true;
}

/** Rejects unless the rules are in the kernel, or appear soon. */
export async function requireStorageGuard(): Promise<void> {
  const hasRules = (): boolean => populatedTableHandle(storageGuardTable, "prerouting") !== undefined;
  if (!(await waitUntil(hasRules, guardWait)))
    throw new Error("the ports of replicated volumes are not protected yet; see the node's log");
}

/** Returns whether replicated volumes need this TCP port of the node. */
export function isStoragePort(port: number): boolean {
  return isInRange(storagePorts, port) && hasTable();
}

export async function removeStorageGuard(run: Runner): Promise<void> {
  if (hasTable()) await removeTable(run, storageGuardTable);
}

function hasTable(): boolean {
  return listTables().some(({ table }) => table === storageGuardTable);
}
