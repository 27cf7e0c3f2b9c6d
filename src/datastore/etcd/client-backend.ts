/**
 * Implements `Backend` (Trivet's key-value storage interface) on an external etcd. Reads and writes go to etcd, and a
 * single watch on the whole prefix (the feed) serves all watches of this node. The nodes elect a leader through etcd,
 * and every fenced (leader-only) write checks the leader key. The leader compacts history, as it does with the built-in
 * datastore.
 */
import * as v from "valibot";
import type {
  Backend,
  BackendStatus,
  KeyValue,
  Leadership,
  MemberStatus,
  Operation,
  RangeRequest,
  RangeResult,
  Transaction,
  TransactionResult,
  Watch,
  WatchRequest,
  WatchSink,
} from "#lib/backend/backend.ts";
import { hasReason, StatusError, toError } from "#lib/base/errors.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import type { Leases } from "#lib/backend/leases.ts";
import { isPaged } from "#lib/backend/pages.ts";
import type { Logger } from "#lib/base/ports.ts";
import { validateTransaction } from "#lib/backend/transaction.ts";
import { WatchHub } from "#lib/backend/watch-hub.ts";
import { parseJson } from "#lib/base/validate.ts";
import { closedError, EtcdConnection } from "./client-connection.ts";
import type { ClientTls } from "./client-connection.ts";
import { Election } from "./client-election.ts";
import type { ElectionStore } from "./client-election.ts";
import type { EtcdHealth } from "./client-health.ts";
import { EtcdHealthMonitor, checkEtcdVersion } from "./client-health.ts";
import { Feed } from "./client-feed.ts";
import { clientLeases } from "./client-leases.ts";
import type { WireHeader, WireRangeResponse, WireTxnResponse } from "./client-messages.ts";
import { KeySpace } from "./client-messages.ts";
import { watchFromHistory } from "./client-history.ts";
import { PageReader } from "./client-pages.ts";
import { VipCandidacy } from "./client-vip-candidacy.ts";
import { fromByteString, toByteString } from "./byte-strings.ts";
import { RetentionWindow } from "#datastore/store/retention.ts";

const externalMemberSchema = v.object({
  /** 16 hex digits. */
  id: v.string(),
  name: v.string(),
  apiAddress: v.string(),
  failureDomain: v.string(),
});
export type ExternalMember = v.InferOutput<typeof externalMemberSchema>;

export interface EtcdBackendOptions {
  /** http(s)://HOST:PORT */
  endpoints: string[];
  tls: ClientTls;
  /** The prefix of all Trivet keys. Defaults to "/trivet/". */
  prefix?: string;
  /** Identifies the owner of the prefix. `open` fails if the prefix belongs to another cluster. */
  clusterId: string;
  /** The record that this node publishes to the other nodes. */
  member: ExternalMember;
  /** How long history is retained. Defaults to 300,000. 0 leaves compaction to the etcd administrator. */
  historyMs?: number;
  logger: Logger;
}

const keysPerPage = 500;
/** How long to wait after a read for the feed to catch up, before forcing progress with a write. */
const feedCatchUpMs = 100;
const checkIntervalMs = 5000;

export class EtcdBackend implements Backend {
  readonly leases: Leases;
  readonly #options: EtcdBackendOptions;
  readonly #connection: EtcdConnection;
  readonly #keys: KeySpace;
  readonly #feed: Feed;
  readonly #hub: WatchHub;
  readonly #election: Election;
  readonly #vipCandidacy: VipCandidacy;
  /** The IDs of the members that are candidates for the API server's virtual IP. */
  readonly #vipCandidates = new Set<string>();
  readonly #health: EtcdHealthMonitor;
  readonly #pages = new PageReader((request, maxBytes) => this.#readPage(request, maxBytes));
  readonly #online = new Map<string, ExternalMember>();
  #members = new Map<string, ExternalMember>();
  /** The highest revision seen in any response. */
  #latestRevision = 0;
  #touchScheduled = false;
  #advancing = false;
  #checkedRevision = 0;
  #retention: RetentionWindow | undefined;
  readonly #timers: NodeJS.Timeout[] = [];
  #closed = false;

  /** Rejects with a StatusError if etcd is unreachable or rejects this node. */
  static async open(options: EtcdBackendOptions): Promise<EtcdBackend> {
    const backend = new EtcdBackend(options);
    try {
      await backend.#start();
      return backend;
    } catch (error) {
      await backend.close();
      throw error;
    }
  }

  private constructor(options: EtcdBackendOptions) {
    this.#options = options;
    this.#keys = new KeySpace(options.prefix ?? "/trivet/");
    this.#connection = new EtcdConnection(options.endpoints, options.tls);
    this.#health = new EtcdHealthMonitor(this.#connection);
    this.leases = clientLeases(this.#connection, this.#keys);
    const store: ElectionStore = {
      leases: this.leases,
      createMetaIfAbsent: (name, text, lease) => this.#createMetaIfAbsent(name, text, lease),
      putMeta: (name, text, lease) => this.#putMeta(name, text, lease),
      onError: (error) => options.logger.warn("failed to take part in the leader election", { error }),
    };
    this.#election = new Election(store, options.member.id, JSON.stringify(options.member));
    this.#vipCandidacy = new VipCandidacy(store, `standing/${options.member.id}`);
    this.#feed = new Feed(this.#connection, this.#keys, {
      onChanges: (events, revision) => {
        this.#latestRevision = Math.max(this.#latestRevision, revision);
        this.#hub.publish(events, revision);
      },
      onMeta: (name, meta) => this.#onMeta(name, meta),
      onLost: (reason) => this.#onFeedLost(reason),
      onDisconnectTimeout: () =>
        this.#hub.fail(new StatusError("ServiceUnavailable", "the external datastore is not responding")),
    });
    this.#hub = new WatchHub(this.#feed, () => this.#advanceSoon());
  }

  async range(request: RangeRequest): Promise<RangeResult> {
    validateTransaction({ compare: [], success: [{ type: "range", request }], failure: [] });
    const { limit = 0 } = request;
    const maxKeys = limit === 0 ? Infinity : limit;
    if (isPaged(request)) return this.#pages.read(request, maxKeys);
    const first = await this.#readPage({ ...request, limit: Math.min(maxKeys, keysPerPage) });
    if (request.countOnly === true || request.end === undefined)
      return { ...first, more: limit > 0 && first.count > limit };
    const { kvs, count, revision } = first;
    let { more } = first;
    while (more && kvs.length < maxKeys) {
      const last = kvs.at(-1) as KeyValue;
      const page = await this.#readPage({
        ...request,
        key: `${last.key}\0`,
        limit: Math.min(maxKeys - kvs.length, keysPerPage),
        revision: request.revision === undefined || request.revision === 0 ? revision : request.revision,
      });
      kvs.push(...page.kvs);
      more = page.more;
    }
    return { revision, kvs, count, more };
  }

  async transact(transaction: Transaction): Promise<TransactionResult> {
    validateTransaction(transaction);
    const { fenceTerm } = transaction;
    const unfenced = this.#keys.transaction(transaction);
    const request =
      fenceTerm === undefined
        ? unfenced
        : {
            compare: [this.#compareLeaderTerm(fenceTerm)],
            success: [{ request_txn: unfenced }],
            failure: [],
          };
    const writes = [...transaction.success, ...transaction.failure].some(isWrite);
    const response = await this.#call<WireTxnResponse>("KV", "Txn", request, writes ? "write" : "read");
    if (fenceTerm === undefined) return this.#keys.transactionResult(response, transaction);
    const inner = response.responses[0]?.response_txn;
    if (!response.succeeded || inner === undefined)
      throw new StatusError(
        "Conflict",
        `fenced: the writer led in term ${fenceTerm}, but is no longer the leader`,
      );
    return this.#keys.transactionResult(inner, transaction, Number(response.header.revision));
  }

  async readRevision(): Promise<number> {
    const revision = await this.#fetchRevision();
    this.#ensureFeedReaches(revision);
    return revision;
  }

  watch(request: WatchRequest, sink: WatchSink): Watch {
    if (this.#closed) throw closedError();
    const from = request.fromRevision ?? 0;
    if (from === 0) return this.#hub.watch({ ...request, fromRevision: this.#latestRevision + 1 }, sink);
    if (from >= this.#feed.oldest || from < this.#feed.compactRevision)
      return this.#hub.watch({ ...request, fromRevision: from }, sink);
    return this.#watchFromHistory({ ...request, fromRevision: from }, sink);
  }

  async compact(revision: number): Promise<void> {
    await this.#call("KV", "Compact", { revision, physical: false }, "write");
    this.#feed.compactRevision = Math.max(this.#feed.compactRevision, revision);
  }

  async status(): Promise<BackendStatus> {
    const { member } = this.#options;
    const { holder } = this.#election;
    const etcdStatus = await this.#call<{
      header: WireHeader;
      dbSize: string;
      raftIndex: string;
      raftAppliedIndex: string;
    }>("Maintenance", "Status", {}, "read");
    const applied = Number(etcdStatus.raftAppliedIndex);
    return {
      ready: holder !== undefined && !this.#closed,
      memberId: member.id,
      leaderId: holder?.id,
      term: holder?.term ?? 0,
      revision: Math.max(Number(etcdStatus.header.revision), this.#feed.revision),
      appliedIndex: applied === 0 ? Number(etcdStatus.raftIndex) : applied,
      committedIndex: Number(etcdStatus.raftIndex),
      compactRevision: this.#feed.compactRevision,
      databaseBytes: Number(etcdStatus.dbSize),
      members: this.#memberStatus(holder?.id),
    };
  }

  onLeadership(callback: (leadership: Leadership) => void): () => void {
    return this.#election.watch(callback);
  }

  /** The health of the etcd members at the last poll. */
  get health(): EtcdHealth {
    return this.#health.health;
  }

  /** Gives up leadership, so that another node can take over. */
  resign(): Promise<void> {
    return this.#election.resign();
  }

  /** Announces to all members that this node can hold the API server's virtual IP for `durationMs`. */
  offerToHoldVirtualIp(durationMs: number): Promise<void> {
    return this.#vipCandidacy.announce(durationMs);
  }

  /** Removes a member from the list of nodes that share this etcd. */
  async removeMember(id: string): Promise<void> {
    await this.#call(
      "KV",
      "DeleteRange",
      { key: fromByteString(this.#keys.metaKey(`members/${id}`)) },
      "write",
    );
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    for (const timer of this.#timers) clearInterval(timer);
    this.#feed.close();
    this.#health.close();
    this.#hub.fail(closedError());
    await this.#election.close();
    this.#connection.close();
  }

  async #start(): Promise<void> {
    const { member, clusterId } = this.#options;
    const { version } = await this.#connection.call<{ version: string }>("Maintenance", "Status", {}, "read");
    const versionError = checkEtcdVersion(version);
    if (versionError !== undefined) throw new StatusError("NotImplemented", versionError);
    const owner = await this.#createMetaIfAbsent("cluster", clusterId, "0");
    if (owner.text !== clusterId)
      throw new StatusError(
        "Conflict",
        `the external datastore has another cluster's keys under ${this.#keys.prefix}: use a different prefix`,
      );
    await this.#putMeta(`members/${member.id}`, JSON.stringify(member));
    await this.#load();
    await this.#health.start();
    this.#election.start();
    const check = setInterval(() => void this.#check(), checkIntervalMs);
    this.#timers.push(check);
  }

  /** Loads the metadata keys and starts the feed at the revision of that read. */
  async #load(): Promise<void> {
    const prefix = this.#keys.metaKey("");
    const response = await this.#call<WireRangeResponse>(
      "KV",
      "Range",
      { key: fromByteString(prefix), range_end: fromByteString(prefixEnd(prefix)) },
      "read",
    );
    this.#members = new Map();
    this.#online.clear();
    this.#vipCandidates.clear();
    let leader: { text: string; createRevision: number } | undefined;
    for (const kv of response.kvs) {
      const name = toByteString(kv.key).slice(prefix.length);
      const meta = { text: kv.value.toString("utf8"), createRevision: Number(kv.create_revision) };
      if (name === "leader") leader = meta;
      else this.#onMeta(name, meta);
    }
    this.#election.onLeaderKey(leader);
    this.#feed.start(Number(response.header.revision));
  }

  #onMeta(name: string, meta: { text: string; createRevision: number } | undefined): void {
    const [kind, id = ""] = name.split("/");
    if (kind === "leader") this.#election.onLeaderKey(meta);
    if (kind === "standing") this.#vipCandidates[meta === undefined ? "delete" : "add"](id);
    const list = kind === "members" ? this.#members : kind === "online" ? this.#online : undefined;
    if (meta === undefined) list?.delete(id);
    else list?.set(id, parseJson(externalMemberSchema, meta.text, this.#keys.metaKey(name)));
  }

  #onFeedLost(reason: string): void {
    this.#hub.fail(
      new StatusError(
        "ServiceUnavailable",
        `lost the watch on the external datastore: ${reason}; restart the watch`,
      ),
    );
    const reload = (): void => {
      if (!this.#closed)
        this.#load().catch((error: unknown) => {
          this.#options.logger.warn("failed to read from the external datastore", { error: String(error) });
          setTimeout(reload, 1000);
        });
    };
    reload();
  }

  #watchFromHistory(request: WatchRequest & { fromRevision: number }, sink: WatchSink): Watch {
    let watch: Watch | undefined;
    let cancelled = false;
    const begin = (upTo: number): void => {
      if (cancelled) return;
      watch = watchFromHistory(
        {
          connection: this.#connection,
          keys: this.#keys,
          request,
          upTo,
          join: (next) =>
            next >= this.#feed.oldest
              ? this.#hub.watch({ ...request, fromRevision: next }, sink)
              : { upTo: this.#feed.revision },
        },
        sink,
      );
    };
    // Write a marker event, so that the watch can recognize the end of the history.
    this.#touch().then(begin, (error: unknown) => {
      if (!cancelled) sink.onEnd(toError(error));
      cancelled = true;
    });
    return {
      cancel: () => {
        if (watch !== undefined) watch.cancel();
        else if (!cancelled) sink.onEnd(undefined);
        cancelled = true;
      },
    };
  }

  /**
   * Ensures that the feed reaches `revision`. Writes outside the prefix advance the revision without an event on the
   * feed, so this node then makes a write of its own.
   */
  #ensureFeedReaches(revision: number): void {
    if (this.#feed.revision >= revision || this.#touchScheduled) return;
    this.#touchScheduled = true;
    const timer = setTimeout(() => {
      const needed = this.#feed.revision < revision && !this.#closed;
      // If the write fails, the next read triggers it again.
      const touched = needed ? this.#touch().catch(() => undefined) : Promise.resolve();
      void touched.then(() => (this.#touchScheduled = false));
    }, feedCatchUpMs);
    timer.unref();
  }

  /** Writes a metadata key only to produce an event, and returns the event's revision. */
  async #touch(): Promise<number> {
    const { header } = await this.#call<{ header: WireHeader }>(
      "KV",
      "Put",
      { key: fromByteString(this.#keys.metaKey("touched")), value: Buffer.from(this.#options.member.id) },
      "write",
    );
    return Number(header.revision);
  }

  /** Runs periodically. Restarts the feed if it has stalled behind the revision, and compacts history on the leader. */
  async #check(): Promise<void> {
    try {
      const revision = await this.readRevision();
      if (this.#feed.revision < this.#checkedRevision) this.#feed.restart();
      this.#checkedRevision = revision;
      await this.#compactHistory(revision);
    } catch (error) {
      this.#options.logger.debug("failed to check the external datastore", { error: String(error) });
    }
  }

  async #compactHistory(revision: number): Promise<void> {
    const { historyMs = 300_000 } = this.#options;
    if (!this.#election.leadership.leading || historyMs === 0) {
      this.#retention = undefined;
      return;
    }
    const now = performance.now();
    this.#retention ??= new RetentionWindow(historyMs, now);
    const expired = this.#retention.advance(revision, now);
    if (expired === undefined || expired <= this.#feed.compactRevision) return;
    await this.compact(expired).catch((error: unknown) => {
      // Another client has already compacted further, which is harmless.
      if (!hasReason(error, "Expired")) throw error;
    });
  }

  async #readPage(request: RangeRequest, maxBytes?: number): Promise<RangeResult> {
    const wire = this.#keys.rangeRequest(request);
    return this.#keys.rangeResult(
      await this.#call<WireRangeResponse>("KV", "Range", wire, "read", maxBytes),
      request,
    );
  }

  async #fetchRevision(): Promise<number> {
    const key = fromByteString(this.#keys.metaKey("touched"));
    const response = await this.#call<WireRangeResponse>("KV", "Range", { key, count_only: true }, "read");
    return Number(response.header.revision);
  }

  async #call<T extends { header: WireHeader }>(
    service: "KV" | "Maintenance",
    method: string,
    request: object,
    kind: "read" | "write",
    maxResponseBytes?: number,
  ): Promise<T> {
    const response = await this.#connection.call<T>(service, method, request, kind, maxResponseBytes);
    this.#latestRevision = Math.max(this.#latestRevision, Number(response.header.revision));
    return response;
  }

  async #createMetaIfAbsent(
    name: string,
    text: string,
    lease: string,
  ): Promise<{ text: string; createRevision: number }> {
    const key = fromByteString(this.#keys.metaKey(name));
    const range = { request_range: { key } };
    const { responses } = await this.#call<WireTxnResponse>(
      "KV",
      "Txn",
      {
        compare: [{ key, target: "CREATE", result: "EQUAL", create_revision: 0 }],
        success: [{ request_put: { key, value: Buffer.from(text), lease } }, range],
        failure: [range],
      },
      "write",
    );
    const [kv] = responses.at(-1)?.response_range?.kvs ?? [];
    if (kv === undefined)
      throw new StatusError("ServiceUnavailable", `metadata key "${name}" is missing after its creation`);
    return { text: kv.value.toString("utf8"), createRevision: Number(kv.create_revision) };
  }

  async #putMeta(name: string, text: string, lease = "0"): Promise<void> {
    const key = fromByteString(this.#keys.metaKey(name));
    await this.#call("KV", "Put", { key, value: Buffer.from(text), lease }, "write");
  }

  #compareLeaderTerm(term: number): object {
    const key = fromByteString(this.#keys.metaKey("leader"));
    return { key, target: "CREATE", result: "EQUAL", create_revision: term };
  }

  #memberStatus(leader: string | undefined): MemberStatus[] {
    return [...this.#members.values()].map(({ id, name, apiAddress, failureDomain }) => ({
      id,
      name,
      address: "",
      // A "spare" is a member without a copy of the data. With an external etcd, that applies to every node.
      role: "spare",
      online: this.#online.has(id) || id === this.#options.member.id,
      lagEntries: -1,
      failureDomain,
      isLeader: id === leader,
      ...(this.#vipCandidates.has(id) && { standsForApi: true }),
      apiAddress,
    }));
  }

  #advanceSoon(): void {
    if (this.#advancing) return;
    this.#advancing = true;
    setImmediate(() => {
      this.#advancing = false;
      if (!this.#closed && this.#hub.advance()) this.#advanceSoon();
    });
  }
}

function isWrite(operation: Operation): boolean {
  if (operation.type === "txn") return [...operation.txn.success, ...operation.txn.failure].some(isWrite);
  return operation.type !== "range";
}
