/** The node's lease: the small, frequent write by which others see that the node lives. */
import { StatusError } from "#base/errors.ts";
import type { Clock } from "#base/ports.ts";
import type { Client } from "#client/types.ts";
import type { KubeObject } from "#kinds/object.ts";
import { microTimestamp } from "../plan/timestamp.ts";
import { Semaphore } from "../semaphore.ts";
import { leases } from "../types.ts";

export interface LeaseOptions {
  client: Client;
  clock: Clock;
  nodeName: string;
  leaseDurationSeconds: number;
}

interface Lease extends KubeObject {
  spec?: { holderIdentity?: string; leaseDurationSeconds?: number; renewTime?: string };
}

const namespace = "kube-node-lease";

export class NodeLease {
  readonly #options: LeaseOptions;
  readonly #turn = new Semaphore(1);
  #written: Lease | undefined;

  constructor(options: LeaseOptions) {
    this.#options = options;
  }

  /** Makes the lease where there is none. It is owned by the Node of this uid, and so goes when that is deleted. */
  renew(nodeUid: string): Promise<void> {
    return this.#turn.use(async () => {
      const { client, nodeName: name } = this.#options;
      const known = this.#written;
      this.#written = undefined;
      try {
        const isCurrent = known?.metadata.ownerReferences?.[0]?.uid === nodeUid;
        const lease = isCurrent ? known : await client.get<Lease>(leases, namespace, name);
        this.#written = await client.update(leases, this.#renewed(lease, nodeUid));
      } catch (error) {
        if (!(error instanceof StatusError && error.code === 404)) throw error;
        const lease = { apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata: { name, namespace } };
        this.#written = await client.create(leases, this.#renewed(lease, nodeUid));
      }
    });
  }

  #renewed(lease: Lease, uid: string): Lease {
    const { clock, nodeName: name, leaseDurationSeconds } = this.#options;
    return {
      ...lease,
      metadata: { ...lease.metadata, ownerReferences: [{ apiVersion: "v1", kind: "Node", name, uid }] },
      spec: {
        ...lease.spec,
        holderIdentity: name,
        leaseDurationSeconds,
        renewTime: microTimestamp(clock.nowMs()),
      },
    };
  }
}
