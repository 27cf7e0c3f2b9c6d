/**
 * Forwards queries for names outside the cluster. Responses are cached for their TTL, at most 30 seconds. Concurrent
 * identical queries share one request.
 */
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import { exchange } from "./exchange.ts";
import { writeQuery } from "./message.ts";
import type { Query } from "./message.ts";
import type { DnsMeter } from "./meter.ts";
import { questionKey, rewrite } from "./raw-reply.ts";
import type { RawReply } from "./raw-reply.ts";
import { UpstreamPool } from "./upstream-pool.ts";

/**
 * Server addresses, or a function that reads the current ones. A port other than 53 is written HOST:PORT or HOST#PORT.
 */
export type Upstreams = readonly string[] | (() => Promise<readonly string[]>);

export interface ForwarderOptions {
  upstreams: Upstreams;
  /** Returns the servers that override `upstreams` for a name, or an empty list. */
  serversFor?: (name: string, routed?: readonly string[]) => readonly string[];
  /** Returns false while it is unknown which names are private. Nothing is forwarded until then. */
  isConfigured?: () => boolean;
  /** Returns true if all servers of a list are queried simultaneously. */
  isParallel?: () => boolean;
  /**
   * This server's own addresses. They are skipped, because a host that uses the cluster DNS lists it as a nameserver.
   */
  ownAddresses?: (() => readonly string[]) | undefined;
  clock: Clock;
  random: Random;
  logger: Logger;
  meter?: DnsMeter | undefined;
}

const cacheSecondsMax = 30;
const cacheEntriesMax = 10_000;
const cacheBytesMax = 8 << 20;
/** These limits apply to each list of servers, so that an unreachable stub domain cannot block other names. */
const requestsMax = 1_000;
const followersMax = 2_000;

/** The requests to one list of servers. */
interface InFlight {
  /** By cache key. */
  requests: Map<string, Promise<RawReply | undefined>>;
  /** The number of queries that wait for the request of an earlier, identical query. */
  followers: number;
}

interface CacheEntry {
  reply: RawReply;
  atMs: number;
  untilMs: number;
}

export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #cache = new Map<string, CacheEntry>();
  #cacheBytes = 0;
  /** By server list. */
  readonly #inFlight = new Map<string, InFlight>();
  readonly #pool: UpstreamPool;
  readonly #upstreams: () => Promise<readonly string[]>;

  constructor(options: ForwarderOptions) {
    this.#options = options;
    this.#pool = new UpstreamPool({ ...options, exchange });
    const { upstreams, clock } = options;
    this.#upstreams =
      typeof upstreams === "function"
        ? cacheForOneSecond(upstreams, clock)
        : () => Promise.resolve(upstreams);
    options.meter?.registerCacheGauge(() => Array.from(this.#cache.values(), ({ reply }) => reply.rcode));
  }

  close(): void {
    this.#pool.close();
  }

  /**
   * Returns the encoded response for the client, or undefined if no upstream server responds. `routed` are the servers
   * that coredns-custom has selected.
   */
  async resolve(query: Query, routed?: readonly string[]): Promise<Buffer | undefined> {
    if (this.#options.isConfigured?.() === false) return undefined;
    const { name } = query.question;
    const overrides = this.#options.serversFor?.(name, routed) ?? [];
    const servers = overrides.length > 0 ? overrides : await this.#upstreams();
    // Other servers may answer differently, such as those of a VPN.
    const key = `${servers.join()} ${query.edns} ${query.dnssec} ${query.validationFlags} ${questionKey(query.questionBytes)}`;
    const nowMs = this.#options.clock.monotonicMs();
    const cached = this.#cache.get(key);
    const isHit = cached !== undefined && cached.untilMs > nowMs;
    this.#options.meter?.cacheLookedUp(isHit ? cached.reply.rcode : undefined);
    if (isHit)
      return rewrite(cached.reply, query.id, query.questionBytes, Math.floor((nowMs - cached.atMs) / 1000));

    const inFlight = this.#inFlight.getOrInsert(overrides.join(), { requests: new Map(), followers: 0 });
    const { requests } = inFlight;
    let request = requests.get(key);
    if (request === undefined ? requests.size >= requestsMax : inFlight.followers >= followersMax) {
      this.#options.meter?.rejected();
      return undefined;
    }
    if (request === undefined) {
      request = this.#forward(query, servers, key).finally(() => requests.delete(key));
      requests.set(key, request);
    } else {
      inFlight.followers++;
      request = request.finally(() => inFlight.followers--);
    }
    const reply = await request;
    return reply && rewrite(reply, query.id, query.questionBytes, 0);
  }

  async #forward(query: Query, servers: readonly string[], key: string): Promise<RawReply | undefined> {
    const { random, ownAddresses, meter } = this.#options;
    const upstreams = servers.filter((each) => !ownAddresses?.().includes(each));
    const reply = await this.#pool.query(upstreams, writeQuery(query, random.integer(65_536)));
    if (reply === undefined) meter?.allFailed();
    else this.#addToCache(key, reply);
    return reply;
  }

  #addToCache(key: string, reply: RawReply): void {
    if (reply.ttlSeconds === 0) return;
    this.#evict(key);
    const atMs = this.#options.clock.monotonicMs();
    this.#cache.set(key, { reply, atMs, untilMs: atMs + Math.min(reply.ttlSeconds, cacheSecondsMax) * 1000 });
    this.#cacheBytes += reply.bytes.length;
    // Evict the oldest entries. With lifetimes of at most 30 seconds, this is close enough to LRU.
    while (this.#cache.size > cacheEntriesMax || this.#cacheBytes > cacheBytesMax)
      this.#evict(this.#cache.keys().next().value!);
  }

  #evict(key: string): void {
    this.#cacheBytes -= this.#cache.get(key)?.reply.bytes.length ?? 0;
    this.#cache.delete(key);
  }
}

/** Caches a read of the host's files for a second. Reading on demand costs an idle node nothing. */
export function cacheForOneSecond<T>(read: () => Promise<T>, clock: Clock): () => Promise<T> {
  let last: { value: Promise<T>; untilMs: number } | undefined;
  return () => {
    const nowMs = clock.monotonicMs();
    if (last === undefined || last.untilMs <= nowMs) last = { value: read(), untilMs: nowMs + 1_000 };
    return last.value;
  };
}
