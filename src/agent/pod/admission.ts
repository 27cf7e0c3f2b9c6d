/** Keeps account of the pods that the node has taken, and judges new ones in the order of their arrival. */
import { claimOf, refusalOf } from "../plan/admission.ts";
import type { Claim, Failure, Host } from "../plan/admission.ts";
import { victimsFor } from "../plan/preemption.ts";
import { Semaphore } from "../semaphore.ts";
import type { Node, Pod } from "../types.ts";

export interface AdmissionOptions {
  hasAppArmor: boolean;
  /** The Node as last seen, and as the API has it now. */
  knownNode(): Node | undefined;
  readNode(): Promise<Node>;
  /** Resolves once that pod has been told to end. */
  preempt(uid: string): Promise<void> | undefined;
  onChange(claims: readonly Claim[]): void;
}

export class Admission {
  readonly #options: AdmissionOptions;
  readonly #claims = new Map<string, Claim>();
  readonly #turn = new Semaphore(1);

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  /** Why the pod is refused; else it holds its share until `release`. Rejects when the Node can't be read. */
  admit(pod: Pod): Promise<Failure | undefined> {
    return this.#turn.use(async () => {
      const known = this.#options.knownNode();
      // A refusal is for good, and the scheduler may have seen a label or a resource before this node did.
      if (!known || refusalOf(pod, this.#host(known))) {
        const host = this.#host(await this.#options.readNode());
        const refusal = refusalOf(pod, host);
        const victims = refusal ? victimsFor(pod, host) : [];
        if (!victims) return refusal;
        for (const { uid } of victims) await this.#options.preempt(uid);
      }
      this.hold(pod);
      return undefined;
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

  #host(node: Node): Host {
    return { node, hasAppArmor: this.#options.hasAppArmor, claims: [...this.#claims.values()] };
  }
}
