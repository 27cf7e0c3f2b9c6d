/**
 * Upgrades the datastore's format (the version number of its files and messages) once every member supports a newer
 * format. The leader polls each member for the formats of its release. The format is never downgraded.
 */

import type { Clock, Logger } from "#lib/base/ports.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import type { FormatRange } from "#datastore/store/format.ts";
import type { PeerRpc } from "../peers/peer-rpc.ts";
import { parseMemberId } from "../member-id.ts";
import type { ReplicaState } from "../replica-state.ts";
import { readFormats } from "../peers/peer-messages.ts";

interface FormatUpgraderOptions {
  id: NodeId;
  formats: FormatRange;
  clock: Clock;
  logger: Logger;
  calls: PeerRpc;
  state: ReplicaState;
  isLeading(): boolean;
  /** Whether this member may still be rolled back to the previous release. */
  isHeld(): boolean;
  /** Sets the cluster's format through the Raft log. */
  upgrade(format: number): Promise<void>;
}

const pollIntervalMs = 5000;
const rpcTimeoutMs = 3000;

export class FormatUpgrader {
  readonly #options: FormatUpgraderOptions;
  #lastPollMs = -Infinity;
  #polling = false;

  constructor(options: FormatUpgraderOptions) {
    this.#options = options;
  }

  tick(): void {
    const { clock, formats, state, logger } = this.#options;
    if (this.#polling || formats.max <= state.format || !this.#options.isLeading()) return;
    const now = clock.monotonicMs();
    if (now - this.#lastPollMs < pollIntervalMs) return;
    this.#lastPollMs = now;
    this.#polling = true;
    this.#upgradeIfSupported()
      .catch((error: unknown) => {
        logger.debug("failed to upgrade datastore format; retrying", { error: String(error) });
      })
      .finally(() => {
        this.#polling = false;
      });
  }

  /** Handles the "formats" RPC. */
  serve(): Uint8Array {
    return Buffer.from(JSON.stringify(this.#offered()));
  }

  #offered(): FormatRange {
    const { formats, state } = this.#options;
    return this.#options.isHeld() ? { min: formats.min, max: state.format } : formats;
  }

  async #upgradeIfSupported(): Promise<void> {
    const { id, state, logger } = this.#options;
    const members = state.cluster?.members ?? [];
    const others = members.map((member) => parseMemberId(member.id)).filter((member) => member !== id);
    const supported = await Promise.all(others.map((member) => this.#queryFormats(member)));
    const common = Math.min(this.#offered().max, ...supported.map(({ max }) => max));
    // A member that was added in the meantime has not been queried.
    const queried = new Set(members.map((member) => member.id));
    const allQueried = state.cluster?.members.every((member) => queried.has(member.id)) === true;
    if (common <= state.format || !allQueried || !this.#options.isLeading()) return;
    logger.info("upgrading datastore format; all members support it", {
      format: common,
    });
    await this.#options.upgrade(common);
  }

  async #queryFormats(member: NodeId): Promise<FormatRange> {
    return readFormats(await this.#options.calls.call(member, "formats", new Uint8Array(0), rpcTimeoutMs));
  }
}
