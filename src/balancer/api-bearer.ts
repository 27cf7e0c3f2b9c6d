/** A control-plane node's part in the API's address: it bears it for as long as it is elected and can serve. */
import type { Clock, Logger } from "#base/ports.ts";
import { Reconciler } from "#client/reconciler.ts";
import { apiBearer, apiCandidates } from "./election.ts";
import type { Member } from "./election.ts";
import { Holder } from "./holder.ts";
import { linkOf, metrics, readLinks } from "./link/devices.ts";

export interface ApiView {
  address: string;
  /** This node is in touch with a majority. */
  isReady: boolean;
  members: readonly Member[];
}

/** Short: after a crash the kernel would go on answering for an API that is not there. */
const lifetimeSeconds = 3;
const renewalMs = 1000;

export class ApiBearer {
  readonly #self: { name: string; address: string };
  readonly #holder: Holder;
  readonly #reconciler: Reconciler;
  #view: ApiView | undefined;
  #presence = "";

  constructor(self: { name: string; address: string }, clock: Clock, logger: Logger) {
    this.#self = self;
    this.#holder = new Holder(metrics.api, clock, logger);
    this.#reconciler = new Reconciler(
      { name: "answering for the API's address", clock, logger, gatherMs: 0, resyncMs: renewalMs },
      async () => this.#reconcile(),
    );
  }

  follow(view: ApiView): void {
    this.#view = view;
    this.#reconciler.trigger();
  }

  /** For `trivet status`. */
  notes(): string[] {
    if (this.#view === undefined) return [];
    const { address } = this.#view;
    const bearer = this.#elect();
    const place = bearer === undefined ? "which is in no subnet of this node" : `on ${bearer}`;
    return [
      `API address: ${address}, ${this.#view.isReady ? place : "which no node has without a majority"}`,
    ];
  }

  /** Gives the address up. */
  async close(): Promise<void> {
    await this.#reconciler.close();
    using holder = this.#holder;
    holder.hold([]);
  }

  #elect(): string | undefined {
    const { address, members } = this.#view!;
    const link = linkOf(readLinks(), address);
    return link && apiBearer(apiCandidates(members, link, this.#self.address));
  }

  #reconcile(): void {
    const { address, isReady, members } = this.#view!;
    const isElected = isReady && this.#elect() === this.#self.name;
    const hasNews = this.#holder.hold(isElected ? [{ address, lifetimeSeconds }] : []);
    // A member that comes back may have answered for the address meanwhile.
    const presence = members.map(({ online }) => online).join();
    if (hasNews || (isElected && presence !== this.#presence)) this.#holder.announce({ insists: true });
    this.#presence = presence;
  }
}
