/**
 * Fails over between upstream servers. By default they are not raced, because often only the first knows private names.
 *
 * A late response alone does not count against a server, because the queried domain may be the slow part. It starts a
 * health check instead. A server that fails the check is not waited for, and is checked again until it passes. It still
 * gets every query, because a server without internet access may fail the check and yet know the private names.
 */
import { encode } from "dns-packet";

import { stopwatch } from "#lib/base/metrics.ts";
import type { Clock, Logger, Random, Timer } from "#lib/base/ports.ts";
import type { DnsMeter } from "./meter.ts";
import { isAnswer } from "./raw-reply.ts";
import type { RawReply } from "./raw-reply.ts";

export interface UpstreamPoolOptions {
  /** Must settle when the signal aborts. */
  exchange: (server: string, packet: Buffer, signal: AbortSignal) => Promise<RawReply>;
  /** Returns true if the servers are equivalent, so that all are queried simultaneously. */
  isParallel?: () => boolean;
  clock: Clock;
  random: Random;
  logger: Logger;
  meter?: DnsMeter | undefined;
}

const checkAfterMs = 200;
/** Long enough for a lost datagram to be resent. */
const checkTimeoutMs = 1_000;
/** How long a healthy server has before the next one is queried too. */
const headStartMs = 2_000;
/** glibc, musl and Go wait for five seconds. */
const queryTimeoutMs = 4_500;
/** The checks of a server end if no query lists it for this long, such as after a change of network. */
const forgetAfterMs = 600_000;

export class UpstreamPool {
  readonly #options: UpstreamPoolOptions;
  /** When a query last listed each unhealthy server. */
  readonly #unhealthy = new Map<string, number>();
  /** The checks that have started within the last `checkTimeoutMs`. */
  readonly #checks = new Map<string, Promise<void>>();
  #isClosed = false;

  constructor(options: UpstreamPoolOptions) {
    this.#options = options;
  }

  /** Returns the first complete response, or else a truncated or error response, or undefined if there is none. */
  async query(servers: readonly string[], packet: Buffer): Promise<RawReply | undefined> {
    const { clock, isParallel } = this.#options;
    const unhealthy = servers.filter((server) => this.#unhealthy.has(server));
    for (const server of unhealthy) this.#unhealthy.set(server, clock.monotonicMs());
    const finished = new AbortController();
    const timers: Timer[] = [clock.setTimer(queryTimeoutMs, () => finished.abort())];
    const attempts: Promise<RawReply | undefined>[] = [];
    for (const server of servers) {
      if (finished.signal.aborted) break;
      const attempt = this.#attempt(server, packet, finished);
      attempts.push(attempt);
      if (unhealthy.includes(server) || isParallel?.()) continue;
      const overdue = Promise.withResolvers<void>();
      const checkTimer = clock.setTimer(checkAfterMs, () => {
        void this.#check(server).then(() => this.#unhealthy.has(server) && overdue.resolve());
      });
      timers.push(clock.setTimer(headStartMs, overdue.resolve));
      await Promise.race([attempt, overdue.promise]);
      checkTimer.cancel();
    }
    const replies = (await Promise.all(attempts)).filter((reply) => reply !== undefined);
    for (const timer of timers) timer.cancel();
    return replies.find(isComplete) ?? replies.find(({ truncated }) => truncated) ?? replies.at(-1);
  }

  close(): void {
    this.#isClosed = true;
  }

  /** A complete response aborts the other attempts. */
  async #attempt(server: string, packet: Buffer, finished: AbortController): Promise<RawReply | undefined> {
    const { exchange, clock, logger, meter } = this.#options;
    const seconds = stopwatch(clock);
    try {
      const reply = await exchange(server, packet, finished.signal);
      meter?.forwarded(server, reply.rcode, seconds());
      if (isComplete(reply)) finished.abort();
      return reply;
    } catch (error) {
      if (!finished.signal.aborted) meter?.failed(server);
      logger.debug("failed to query upstream DNS server", { upstream: server, error: String(error) });
      return undefined;
    }
  }

  /** Any response to a query for the root's nameservers passes, even an error. */
  #check(server: string): Promise<void> {
    return this.#checks.getOrInsertComputed(server, async () => {
      const { exchange, clock, random, logger, meter } = this.#options;
      const timeout = new AbortController();
      clock.setTimer(checkTimeoutMs, () => {
        this.#checks.delete(server);
        timeout.abort();
      });
      const questions = [{ type: "NS" as const, name: "." }];
      try {
        await exchange(
          server,
          encode({ id: random.integer(65_536), flags: 1 << 8, questions }),
          timeout.signal,
        );
        if (this.#unhealthy.delete(server))
          logger.info("upstream DNS server has recovered", { upstream: server });
      } catch {
        meter?.failed(server);
        if (this.#unhealthy.has(server)) return;
        logger.warn("upstream DNS server is slow or unreachable", { upstream: server });
        this.#unhealthy.set(server, clock.monotonicMs());
        this.#recheck(server);
      }
    });
  }

  #recheck(server: string): void {
    const { clock } = this.#options;
    clock.setTimer(checkTimeoutMs, () => {
      const unusedMs = clock.monotonicMs() - (this.#unhealthy.get(server) ?? -Infinity);
      if (this.#isClosed || unusedMs > forgetAfterMs) this.#unhealthy.delete(server);
      else void this.#check(server).then(() => this.#recheck(server));
    });
  }
}

function isComplete({ rcode, truncated }: RawReply): boolean {
  return !truncated && isAnswer(rcode);
}
