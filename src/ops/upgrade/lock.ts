/**
 * The cluster-wide upgrade lock: the Lease kube-system/trivet-upgrade. If the command is interrupted, the Lease remains
 * and marks the upgrade as unfinished. It never determines which release a node runs. A rolling reboot holds it too.
 */
import { ignoreReasons, StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { sleep } from "#lib/async/wait.ts";
import type { Client } from "#kube/client/types.ts";
import { settingsNamespace as namespace } from "#kube/contracts/settings.ts";
import { leases } from "#kube/kinds/resources.ts";
import type { Lease } from "#kube/kinds/types/coordination-v1.d.ts";
import { microTimestamp } from "#kube/kinds/time.ts";
import { pollIntervalMs } from "./polling.ts";

export interface UpgradeRecord {
  /** Undefined for a rolling reboot, whose own record says whether it is unfinished. */
  version: string | undefined;
  /** The node on which the command was run. */
  node: string;
  /** True if the upgrade covers all nodes, and false if it covers only `node`. */
  isCluster: boolean;
}

/** The state in which a command leaves the nodes: unchanged, partway through an upgrade, or finalized ("settled"). */
export type NodesState = "untouched" | "unfinished" | "settled";

const name = "trivet-upgrade";
const prefix = "upgrade.trivet.dev/";
const leaseDurationMs = 15_000;
const renewIntervalMs = 2_000;

export class UpgradeLock {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #record: UpgradeRecord;
  #timer: { cancel(): void } | undefined;
  #writing: Promise<unknown> = Promise.resolve();
  #unfinished: UpgradeRecord | undefined;

  /** The caller must ensure that no other upgrade command runs on the same node. */
  constructor(client: Client, clock: Clock, record: UpgradeRecord) {
    this.#client = client;
    this.#clock = clock;
    this.#record = record;
  }

  /** Returns the record of an unfinished upgrade, if there is one. Rejects if another command holds the lock. */
  async acquire(): Promise<UpgradeRecord | undefined> {
    const existing = await this.#waitUntilFree();
    const { version, node, isCluster } = this.#record;
    const annotations = {
      ...(version !== undefined && { [`${prefix}version`]: version }),
      [`${prefix}node`]: node,
      [`${prefix}cluster`]: String(isCluster),
    };
    const fresh: Lease = {
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata: { namespace, name, annotations },
    };
    const unfinished = unfinishedIn(existing);
    const metadata = { ...(existing ?? fresh).metadata, ...(unfinished === undefined && { annotations }) };
    try {
      await this.#client[existing ? "update" : "create"](leases, this.#renewed({ ...fresh, metadata }));
    } catch (error) {
      if (error instanceof StatusError && error.code === 409) return this.acquire();
      throw error;
    }
    this.#keepRenewing();
    return (this.#unfinished = unfinished);
  }

  /** Like `acquire`, but does not take the lock. */
  async check(): Promise<UpgradeRecord | undefined> {
    return unfinishedIn(await this.#waitUntilFree());
  }

  /** Renews the lock. Rejects if this command no longer holds it. */
  confirm(): Promise<void> {
    return this.#whileHeld((lease) => this.#client.update(leases, this.#renewed(lease)));
  }

  /** Releases the lock. The Lease remains if this upgrade is unfinished, or if it did not complete an earlier one. */
  async release(nodes: NodesState): Promise<void> {
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#timer = undefined;
    const existing = this.#unfinished;
    const coversExisting =
      this.#record.isCluster || (existing?.isCluster === false && existing.node === this.#record.node);
    const isComplete =
      existing === undefined ? nodes !== "unfinished" : nodes === "settled" && coversExisting;
    await this.#whileHeld((lease) => {
      if (!isComplete) return this.#client.update(leases, { ...lease, spec: {} });
      const preconditions = { resourceVersion: lease.metadata.resourceVersion ?? "" };
      return this.#client.delete(leases, namespace, name, { preconditions });
    });
  }

  /** Waits until the lock is free or has not been renewed for the lease duration, measured by the local clock. */
  async #waitUntilFree(): Promise<Lease | undefined> {
    const first = await readLease(this.#client);
    const deadlineMs = this.#clock.monotonicMs() + leaseDurationMs;
    for (let lease = first; ; lease = await readLease(this.#client)) {
      const holder = lease?.spec?.holderIdentity;
      if (lease === undefined || !holder || holder === this.#record.node) return lease;
      if (lease.metadata.resourceVersion !== first?.metadata.resourceVersion)
        throw new Error(
          `${unfinishedIn(lease) ? `another upgrade is running, started on ${holder}` : "a rolling reboot is running"}: wait for it to finish`,
        );
      if (this.#clock.monotonicMs() >= deadlineMs) return lease;
      await sleep(pollIntervalMs, { clock: this.#clock });
    }
  }

  #keepRenewing(): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(renewIntervalMs, () => {
      // Ignore failures, which are expected while a sole API server restarts. Each node's upgrade needs a successful
      // `confirm` anyway.
      void this.confirm()
        .catch(() => undefined)
        .then(() => this.#timer && this.#keepRenewing());
    });
  }

  #whileHeld(write: (lease: Lease) => Promise<unknown>): Promise<void> {
    const attempt = async (): Promise<void> => {
      const lease = await readLease(this.#client);
      if (lease?.spec?.holderIdentity !== this.#record.node)
        throw new Error("another command has taken over the upgrade");
      await write(lease);
    };
    return (this.#writing = this.#writing.then(attempt, attempt));
  }

  #renewed(lease: Lease): Lease {
    const renewTime = microTimestamp(this.#clock.nowMs());
    return {
      ...lease,
      spec: { holderIdentity: this.#record.node, leaseDurationSeconds: leaseDurationMs / 1000, renewTime },
    };
  }
}

/** Reads the upgrade record for display only, because `isRunning` depends on synchronized clocks. */
export async function readUpgrade(
  client: Client,
  nowMs: number,
): Promise<(UpgradeRecord & { isRunning: boolean }) | undefined> {
  const lease = await readLease(client);
  const record = unfinishedIn(lease);
  return (
    record && { ...record, isRunning: nowMs - Date.parse(lease?.spec?.renewTime ?? "") < leaseDurationMs }
  );
}

function unfinishedIn(lease: Lease | undefined): UpgradeRecord | undefined {
  const read = (key: string): string | undefined => lease?.metadata.annotations?.[prefix + key];
  const version = read("version");
  return version === undefined
    ? undefined
    : { version, node: read("node") ?? "", isCluster: read("cluster") === "true" };
}

async function readLease(client: Client): Promise<Lease | undefined> {
  return client.get(leases, namespace, name).catch(ignoreReasons("NotFound"));
}
