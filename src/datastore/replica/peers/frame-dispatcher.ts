/**
 * Dispatches the frames (network messages) from other datastore members: Raft messages, forwarded proposals, and RPC
 * requests and responses. Frames from removed members are ignored.
 */

import type { Clock, Logger } from "#lib/base/ports.ts";
import { errorMessage, toError } from "#lib/base/errors.ts";
import type { Raft } from "#datastore/raft/raft.ts";
import type { Message, NodeId } from "#datastore/raft/types.ts";
import { validateMessage } from "#datastore/raft/validate.ts";
import { MalformedError } from "#datastore/store/bytes.ts";
import type { PeerRpc } from "./peer-rpc.ts";
import type { RollbackGuard } from "../damage/rollback-guard.ts";
import type { TailGuard } from "../damage/tail-guard.ts";
import type { Frame } from "./frames.ts";
import { decodeFrame, encodeFrame } from "./frames.ts";
import { formatMemberId } from "../member-id.ts";
import type { Reply } from "../ports.ts";
import type { Proposals } from "../proposals.ts";
import { ProposalDeduplicator, validateProposal } from "../proposals.ts";
import type { ReplicaState } from "../replica-state.ts";
import type { SnapshotReceiver } from "../snapshot-transfer.ts";

interface FrameDispatcherOptions {
  id: NodeId;
  clock: Clock;
  logger: Logger;
  node: Raft;
  state: ReplicaState;
  calls: PeerRpc;
  proposals: Proposals;
  snapshots: SnapshotReceiver;
  rollbackGuard: RollbackGuard;
  tailGuard: TailGuard;
  /** Proposes a forwarded write. Returns false if this replica cannot accept it now. */
  propose(from: NodeId, data: Uint8Array): boolean;
  /** Receives the frame types that this file does not handle. */
  onOther(from: NodeId, frame: Frame, reply: Reply): void;
  scheduleRaftLoop(): void;
  /** Called if a well-formed message contradicts the local state. The replica must stop. */
  onError(error: Error): void;
}

export class FrameDispatcher {
  readonly #options: FrameDispatcherOptions;
  readonly #forwarded = new ProposalDeduplicator();
  /** When the last frame from each member arrived, on the monotonic clock. */
  readonly lastContactMs = new Map<NodeId, number>();
  /** When each member last accepted a message that this replica sent as leader, on the monotonic clock. */
  readonly respondedMs = new Map<NodeId, number>();
  /** The newest leader that has offered a snapshot. */
  #offeredBy = { from: 0, term: 0 };
  #closed = false;

  constructor(options: FrameDispatcherOptions) {
    this.#options = options;
  }

  receive(from: NodeId, bytes: Uint8Array, reply: Reply): void {
    const { clock, state } = this.#options;
    if (this.#closed || state.isRemoved(from)) return;
    this.lastContactMs.set(from, clock.monotonicMs());
    const peer = formatMemberId(from);
    try {
      this.#dispatch(from, decodeFrame(bytes), reply);
    } catch (error) {
      // The handlers decode the payloads, so they can throw MalformedError too.
      const isMalformed = error instanceof MalformedError;
      if (isMalformed)
        this.#options.logger.warn("dropped malformed frame from peer", { peer, error: String(error) });
      else this.#options.onError(toError(error));
      return;
    }
    this.#options.scheduleRaftLoop();
  }

  close(): void {
    this.#closed = true;
  }

  #dispatch(from: NodeId, frame: Frame, reply: Reply): void {
    const { proposals, calls } = this.#options;
    switch (frame.type) {
      case "raft":
        for (const message of frame.messages) if (!this.#closed) this.#onRaftMessage(from, message);
        break;
      case "forward":
        this.#onForward(from, frame, reply);
        break;
      case "refused":
        proposals.onRejected(frame.term, frame.sequence);
        break;
      case "call":
        void calls.serve(from, frame, reply);
        break;
      case "answer":
      case "failure":
        calls.onResponse(frame);
        break;
      default:
        this.#options.onOther(from, frame, reply);
    }
  }

  #onRaftMessage(from: NodeId, message: Message): void {
    const { id, node, state, calls, snapshots, rollbackGuard, tailGuard } = this.#options;
    if (message.from !== from) return;
    const fault = validateMessage(message, { id, term: node.member.term });
    if (fault !== undefined) {
      this.#options.logger.warn("rejected invalid Raft message from peer", {
        peer: formatMemberId(from),
        type: message.type,
        fault,
      });
      return;
    }
    if (!rollbackGuard.admits(message, { term: node.member.term, lastIndex: node.member.log.lastIndex }))
      return;
    if (!tailGuard.admits(message)) return;
    const isResponse = message.type === "heartbeatResponse" || message.type === "appendResponse";
    if (isResponse && message.reject !== true) this.respondedMs.set(from, this.#options.clock.monotonicMs());
    const { snapshot } = message;
    const isSnapshot = message.type === "snapshot" && snapshot !== undefined;
    if (!isSnapshot || snapshot.metadata.index <= state.store.position.index) {
      this.#step(message);
      return;
    }
    const { term = 0 } = message;
    if (term >= this.#offeredBy.term) this.#offeredBy = { from, term };
    void snapshots.fetch(from, snapshot).then((outcome) => {
      if (this.#closed || outcome === "superseded") return;
      const body = Buffer.from(outcome === "no space" ? snapshot.token : "");
      // A snapshot holds only committed entries, so it is valid in the term of any later leader too.
      if (typeof outcome === "object") this.#step({ ...message, ...this.#offeredBy, snapshot: outcome });
      else calls.call(from, "snapshotFailed", body, 2000).catch(() => undefined);
      this.#options.scheduleRaftLoop();
    });
  }

  /** Passes a validated message to Raft. If it contradicts the local log, one of the two members has lost data. */
  #step(message: Message): void {
    const { node } = this.#options;
    try {
      node.receive(message);
    } catch (error) {
      const sender = formatMemberId(message.from);
      const summary = `the ${message.type} message from member ${sender} contradicts this member's log`;
      this.#options.onError(new Error(`${summary}: ${errorMessage(error)}`, { cause: error }));
    }
  }

  #onForward(from: NodeId, frame: Frame & { type: "forward" }, reply: Reply): void {
    const { node } = this.#options;
    // A malformed proposal in the log would crash every replica that applies it.
    validateProposal(frame.data);
    const isLeader = node.role === "leader" && node.member.term === frame.term;
    // Ignore a duplicate of a proposal that was already received.
    if (isLeader && !this.#forwarded.take(frame.term, frame.floor, frame.data)) return;
    if (isLeader && this.#options.propose(from, frame.data)) return;
    reply(encodeFrame({ type: "refused", term: frame.term, sequence: this.#forwarded.forget(frame.data) }));
  }
}
