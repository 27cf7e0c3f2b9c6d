/** Keeps account of the pods that the node has taken, and judges new ones in the order of their arrival. */
import type { Clock } from "#base/ports.ts";
import { remember } from "#client/event-recorder.ts";
import { claimOf, refusalOf } from "../plan/admission.ts";
import type { Claim, Failure, Host } from "../plan/admission.ts";
import { backoffLeftMs, nextBackoff } from "../plan/backoff.ts";
import type { BackoffEntry } from "../plan/backoff.ts";
import { victimsFor } from "../plan/preemption.ts";
import { Semaphore } from "../semaphore.ts";
import type { Node, Pod } from "../types.ts";

export interface AdmissionOptions {
  clock: Pick<Clock, "monotonicMs">;
  hasAppArmor: boolean;
  /** The Node as last seen, and as the API has it now. */
  knownNode(): Node | undefined;
  readNode(): Promise<Node>;
  /** Resolves once that pod has been told to end. */
  preempt(uid: string): Promise<void> | undefined;
  onChange(claims: readonly Claim[]): void;
}

export interface Verdict {
  refusal?: Failure;
  /** It doesn't fit, but is not refused yet: ask again after this time. */
  waitMs?: number;
}

const refusalBackoff = { firstMs: 100, maximumMs: 60_000 };

export class Admission {
  readonly #options: AdmissionOptions;
  readonly #claims = new Map<string, Claim>();
  /** By the uid of the pods' controller. */
  readonly #refusals = new Map<string, BackoffEntry>();
  readonly #turn = new Semaphore(1);

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  /** With an empty verdict the pod holds its share until `release`. Rejects when the Node can't be read. */
  admit(pod: Pod): Promise<Verdict> {
    return this.#turn.use(async () => {
      const known = this.#options.knownNode();
      // A refusal is for good, and the scheduler may have seen a label or a resource before this node did.
      if (!known || refusalOf(pod, this.#host(known))) {
        const host = this.#host(await this.#options.readNode());
        const refusal = refusalOf(pod, host);
        const victims = refusal ? victimsFor(pod, host) : [];
        if (refusal && !victims) return this.#refuse(pod, refusal);
        for (const { uid } of victims ?? []) await this.#options.preempt(uid);
      }
      this.hold(pod);
      return {};
    });
  }

  /** Counts the pod without judging it. */
  hold(pod: Pod): void {
    this.#claims.set(pod.metadata.uid ?? "", claimOf(pod));
    this.#options.onChange([...this.#claims.values()]);
  }

  release(uid: string): void {
    if (this.#claims.delete(uid)) this.#options.onChange([...this.#claims.values()]);
  }

  /** A controller replaces a refused pod at once, often by one that is refused too: unchecked, that fills the datastore. */
  #refuse(pod: Pod, refusal: Failure): Verdict {
    const owner = pod.metadata.ownerReferences?.find((each) => each.controller)?.uid;
    if (owner === undefined) return { refusal };
    const nowMs = this.#options.clock.monotonicMs();
    const last = this.#refusals.get(owner);
    const waitMs = Math.ceil(backoffLeftMs(last, last?.updatedAtMs ?? 0, nowMs, refusalBackoff));
    if (waitMs > 0) return { waitMs };
    remember(this.#refusals, owner, nextBackoff(last, nowMs, refusalBackoff));
    return { refusal };
  }

  #host(node: Node): Host {
    return { node, hasAppArmor: this.#options.hasAppArmor, claims: [...this.#claims.values()] };
  }
}
