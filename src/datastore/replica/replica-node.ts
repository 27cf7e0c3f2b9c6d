/**
 * Assembles a complete datastore member: the Replica (Raft, log and store), the membership controller, the node's
 * backend (its key-value API), and the admin RPCs that change the membership. It runs in the replica thread or in the
 * simulator.
 */

import type { Backend } from "#lib/backend/backend.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import type { Timer } from "#lib/base/ports.ts";
import { sleep } from "#lib/async/wait.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import type { FormatRange } from "#datastore/store/format.ts";
import { supportedFormats } from "#datastore/store/format.ts";
import type { StateDirectory } from "#datastore/store/state-directory.ts";
import { BackupSource } from "./backup/backup-source.ts";
import { ClusterView } from "./roles/cluster-view.ts";
import { CorruptionHandler } from "./damage/corruption-handler.ts";
import { servePeerRead } from "./damage/peer-reads.ts";
import { noLeaderError } from "./errors.ts";
import { MembershipController } from "./roles/membership-controller.ts";
import { Lessor } from "./lessor.ts";
import { formatMemberId, parseMemberId } from "./member-id.ts";
import { NodeBackend } from "./session/node-backend.ts";
import type { ReplicaPorts } from "./ports.ts";
import { Replica } from "./replica.ts";
import type { ReplicaConfig } from "./replica-config.ts";
import { defaultConfig } from "./replica-config.ts";
import { StatusFeed } from "./status-feed.ts";
import type { JoinGrant, MemberRecord, ReplicaStatus, ReplicaSurvey, RoleTargets } from "./types.ts";
import type {
  MemberUpdate,
  NewMember,
  AdminCalls,
  AdminMethod,
  AdminMessage,
} from "./peers/peer-messages.ts";
import { readAdminMessage } from "./peers/peer-messages.ts";

export interface ReplicaNodeOptions {
  config: Partial<ReplicaConfig> & { memberId: string };
  ports: ReplicaPorts;
  targets?: Partial<RoleTargets>;
  historyMs?: number;
  /** The members to contact until this replica has its own member list. */
  peers?: MemberRecord[];
  clusterId: string;
  /** Set if this replica has no data, because it stands in for a member whose files are corrupt. */
  corruption?: string | undefined;
  onFatal(error: Error): void;
}

export const defaultTargets: RoleTargets = { voters: 3, standbys: 3, unresponsiveMs: 10_000 };
export const defaultHistoryMs = 300_000;

/**
 * Initializes the store of a new cluster: one voter, entry 1 applied, and the newest format that the voter supports.
 */
export function bootstrapState(
  state: StateDirectory,
  clusterId: string,
  member: MemberRecord,
  formats: FormatRange = supportedFormats,
): void {
  const store = state.open();
  const confState = {
    voters: [parseMemberId(member.id)],
    learners: [],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  };
  store.batch(() => {
    store.apply(1, 1, undefined);
    store.setMeta("received", "1");
    store.setMeta("format", String(formats.max));
    store.setMeta("confState", JSON.stringify(confState));
    store.setMeta("cluster", JSON.stringify({ clusterId, members: [member], removed: [], decisions: [] }));
  });
  store.flush();
  store.close();
}

export class ReplicaNode {
  readonly replica: Replica;
  readonly view: ClusterView;
  readonly membership: MembershipController;
  readonly backend: Backend;
  readonly backups: BackupSource;
  readonly #backend: NodeBackend;
  readonly #lessor: Lessor;
  readonly #corruptionHandler: CorruptionHandler;
  readonly #options: ReplicaNodeOptions;
  #statusFeed: StatusFeed | undefined;
  #afterTick: (() => void) | undefined;
  #timer: Timer | undefined;
  #nextMemberIndex = 0;

  constructor(options: ReplicaNodeOptions) {
    this.#options = options;
    this.replica = new Replica({ ...defaultConfig, ...options.config }, options.ports, {
      onFrame: (from, frame, reply) => {
        if (frame.type === "session") this.#backend.onFrame(from, frame, reply);
        else this.membership.onFrame(from, frame, reply);
        if (frame.type === "report") this.#statusFeed?.invalidate();
      },
      onPeerLost: (peer) => this.#backend.onPeerLost(peer),
      onTick: () => {
        this.replica.latency.tick(this.view.cluster().members.map(({ id }) => parseMemberId(id)));
        this.membership.onTick();
        this.#lessor.onTick();
        this.#statusFeed?.tick(this.replica.ports.clock.monotonicMs());
        this.#afterTick?.();
      },
      isFitToLead: (id) => {
        this.view.replication.sample();
        return this.view.replication.isFitToLead(id);
      },
      onChange: () => this.#statusFeed?.invalidate(),
      handlers: {
        admin: (_, body) => this.#onAdmin(body),
        backup: (_, body) => this.backups.serve(body),
        loseCopy: (from) => Buffer.from(String(this.membership.mayDiscardData(formatMemberId(from)))),
        read: (_, body) => servePeerRead(this.replica, this.view, body),
        lease: (_, body) => this.#lessor.serve(body),
      },
      onCorruption: (error) => this.#corruptionHandler.report(error),
      onFatal: (error) => options.onFatal(error),
    });
    const stopWithError = (error: Error) => {
      this.replica.stop();
      options.onFatal(error);
    };
    const { clock, logger } = options.ports;
    this.#corruptionHandler = new CorruptionHandler({
      clock,
      logger,
      mayDiscardData: () => this.mayDiscardData(),
      handOver: async () => {
        if (this.replica.leadership.leading) await this.membership.handOver();
      },
      isStopped: () => this.replica.stopped,
      currentStore: () => this.replica.store,
      discard: stopWithError,
    });
    const targets = { ...defaultTargets, ...options.targets };
    const { clusterId, peers: members = [] } = options;
    this.view = new ClusterView(this.replica, { clusterId, members, removed: [], decisions: [] }, targets);
    this.membership = new MembershipController(this.replica, this.view, {
      targets,
      historyMs: options.historyMs ?? defaultHistoryMs,
      isCorrupt: () => this.#corruptionHandler.problem !== undefined,
      onDiverged: stopWithError,
    });
    this.#lessor = new Lessor(this.replica);
    this.#backend = new NodeBackend(this.replica, this.view, this.#lessor);
    this.backend = this.#backend;
    this.backups = new BackupSource(this.replica, this.view);
  }

  start(): void {
    const { transport } = this.#options.ports;
    const seeds = (this.#options.peers ?? []).map(({ id, address, name }) => ({
      id: parseMemberId(id),
      address,
      name,
    }));
    transport.setPeers(seeds.filter((peer) => peer.id !== this.replica.id));
    this.replica.start();
    this.#scheduleTick();
  }

  /** Executes an admin call on the leader. Retries until the request timeout if no leader is available. */
  async admin<M extends AdminMethod>(method: M, ...args: AdminCalls[M]): Promise<unknown> {
    const { clock } = this.#options.ports;
    const deadline = clock.monotonicMs() + this.replica.config.timeoutMs;
    for (;;) {
      try {
        return await this.#adminOnce(method, args);
      } catch (error) {
        const retryable = hasReason(error, "ServiceUnavailable");
        if (!retryable || this.replica.stopped || clock.monotonicMs() > deadline) throw error;
      }
      await sleep(100, { clock });
    }
  }

  async members(): Promise<MemberRecord[]> {
    return this.view.cluster().members;
  }

  status(): ReplicaStatus {
    const corruption = this.#options.corruption ?? this.#corruptionHandler.problem;
    const status = this.view.status();
    const tooOld = status.members
      .filter(({ id }) => this.#options.ports.transport.isTooOld?.(parseMemberId(id)))
      .map(({ name }) => name);
    return {
      ...status,
      ...(corruption !== undefined && { corruption }),
      ...(tooOld.length > 0 && { tooOld }),
    };
  }

  /** Calls back on the next tick and on every change except revisions and lag. See `ReplicaHandle.onStatus`. */
  onStatus(callback: (status: ReplicaStatus) => void): void {
    this.#statusFeed = new StatusFeed(() => this.status(), callback);
  }

  /** Calls back on every Raft tick. A separate timer would wake the thread twice as often. */
  onTick(callback: () => void): void {
    this.#afterTick = callback;
  }

  survey(): ReplicaSurvey {
    const { raftStatus, log, store, confState } = this.replica;
    const { index, term, revision } = store.position;
    const { lastIndex } = log;
    const { members, clusterId } = this.view.cluster();
    const { ready, leaderId } = this.view.status();
    const voters = new Set([...confState.voters, ...confState.votersOutgoing]);
    return {
      memberId: formatMemberId(this.replica.id),
      clusterId,
      lastIndex: Math.max(lastIndex, index),
      lastTerm: lastIndex > index ? log.term(lastIndex) : term,
      term: raftStatus.term,
      committedIndex: raftStatus.commitIndex,
      revision,
      voters: members.map(({ id }) => id).filter((id) => voters.has(parseMemberId(id))),
      members,
      ready,
      leaderId,
      isTailInDoubt: log.isTailInDoubt,
    };
  }

  /** Stops gracefully. A leader first transfers leadership if another member can take it. */
  async stop(): Promise<void> {
    if (this.replica.stopped) return;
    if (this.replica.leadership.leading && this.view.cluster().members.length > 1) {
      await this.membership.handOver().catch((error: unknown) => {
        this.#options.ports.logger.warn("failed to transfer leadership", { error: String(error) });
      });
    }
    this.#timer?.cancel();
    await this.#backend.close();
    this.backups.close();
    this.replica.stop();
  }

  /** Stops as if crashed, without transferring leadership or finishing requests. */
  kill(): void {
    this.#timer?.cancel();
    this.replica.stop();
  }

  /** Asks the leader whether a healthy quorum has all data without this replica's copy. */
  async mayDiscardData(): Promise<boolean> {
    const { replica } = this;
    if (replica.leadership.leading) return this.membership.mayDiscardData(formatMemberId(replica.id));
    const leader = this.#leader() ?? this.#nextMember();
    if (leader === undefined) throw noLeaderError();
    const response = await replica.rpc.call(leader, "loseCopy", new Uint8Array(0), replica.config.timeoutMs);
    return Buffer.from(response).toString() === "true";
  }

  #scheduleTick(): void {
    this.#timer = this.#options.ports.clock.setTimer(1000, () => {
      if (this.replica.stopped) return;
      this.#backend.tick();
      this.backups.tick();
      this.#scheduleTick();
    });
  }

  async #adminOnce(method: AdminMethod, args: unknown[]): Promise<unknown> {
    if (this.replica.leadership.leading) {
      if (!this.#removesSelf(method, args)) return this.#execute(method, args);
      await this.membership.handOver({ isRemoval: true });
    }
    const leader = this.#leader() ?? this.#nextMember();
    if (leader === undefined || leader === this.replica.id) throw noLeaderError();
    const response = await this.#callMember(leader, { method, args });
    const text = Buffer.from(response).toString("utf8");
    return text === "" ? undefined : (JSON.parse(text) as unknown);
  }

  #callMember(member: NodeId, call: AdminMessage): Promise<Uint8Array> {
    const body = Buffer.from(JSON.stringify(call));
    return this.replica.rpc.call(member, "admin", body, this.replica.config.timeoutMs);
  }

  #removesSelf(method: AdminMethod, args: unknown[]): boolean {
    return method === "removeMember" && parseMemberId(args[0] as string) === this.replica.id;
  }

  #leader(): NodeId | undefined {
    const { leader } = this.replica.raftStatus;
    if (leader !== 0) return leader;
    const reported = this.view.status().leaderId;
    return reported === undefined ? undefined : parseMemberId(reported);
  }

  /**
   * Picks another member round-robin to relay a call. A node that is not a member yet does not learn who leads, and a
   * member whose address changed may be unable to reach the leader.
   */
  #nextMember(): NodeId | undefined {
    const others = this.view.cluster().members.filter(({ id }) => parseMemberId(id) !== this.replica.id);
    const member = others[this.#nextMemberIndex++ % Math.max(others.length, 1)];
    return member === undefined ? undefined : parseMemberId(member.id);
  }

  async #onAdmin(body: Uint8Array): Promise<Uint8Array> {
    const call = readAdminMessage(body);
    const { method, args, passedOn = false } = call;
    if (!this.replica.leadership.leading) {
      const { leader } = this.replica.raftStatus;
      if (passedOn || leader === 0 || leader === this.replica.id) throw noLeaderError();
      return this.#callMember(leader, { ...call, passedOn: true });
    }
    if (this.#removesSelf(method, args)) {
      await this.membership.handOver({ isRemoval: true });
      // The caller retries on the new leader.
      throw noLeaderError();
    }
    const result = await this.#execute(method, args);
    return result === undefined ? new Uint8Array(0) : Buffer.from(JSON.stringify(result));
  }

  async #execute(method: AdminMethod, args: unknown[]): Promise<unknown> {
    switch (method) {
      case "addMember":
        return this.membership.addMember(args[0] as NewMember) satisfies Promise<JoinGrant>;
      case "updateMember":
        return this.membership.updateMember(args[0] as string, args[1] as MemberUpdate);
      case "removeMember":
        return this.membership.removeMember(args[0] as string);
      case "checkRemoval":
        return this.membership.checkRemoval(args[0] as string);
      case "replaceMember":
        return this.membership.replaceMember(args[0] as string, args[1] as MemberRecord);
      case "setVoters":
        return this.membership.setVoters(args[0] as number);
      case "transferLeadership":
        return this.membership.transferLeadership((args[0] as string | null) ?? undefined);
      default:
        throw new StatusError("NotImplemented", `unknown admin method ${String(method)}`);
    }
  }
}
