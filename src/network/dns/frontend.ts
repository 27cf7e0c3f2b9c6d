/**
 * Brings the queries for port 53 to the DNS server: binds its addresses, writes the redirect, and renews the lease
 * without which other nodes answer. It needs no API, so it starts before the server and stops after it. See DESIGN.md.
 */
import { networkInterfaces } from "node:os";

import { familyOf } from "#kube/kinds/ip-families.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { withSharedTimers } from "#lib/async/shared-timers.ts";
import { sleep, waitUntil } from "#lib/async/wait.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { readConfinement } from "#lib/host/confinement.ts";
import { deleteFlows } from "#network/kernel/flows.ts";
import { attemptAll, hostRunner } from "#network/kernel/tools.ts";
import { summarizeNftError } from "#network/nftables/quarantine.ts";
import { RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { compileRedirect, dnsPort, leases, serverPort } from "./compile-redirect.ts";
import type { RedirectMethod } from "./compile-redirect.ts";
import { listen } from "./listener.ts";
import type { Listener, MessageHandler } from "./listener.ts";

export interface FrontendOptions {
  dnsServiceIP: string;
  nodeIP: string;
  hasExternalCni?: boolean;
  hasExternalProxy?: boolean;
  clock: Clock;
  logger: Logger;
}

/** The sockets stay open for the queries that were sent before the lease ended. */
const drain = { quietMs: 200, timeoutMs: 1_000 };
/** Limits the queries that wait for the server to start. */
const backlog = { queriesMax: 1_000, queryBytesMax: 512 };

export class DnsFrontend implements Component {
  readonly options: FrontendOptions;
  /** Called after each attempt to bind the addresses and write the rules. */
  onResult: (problem: string | undefined) => void = () => {};
  readonly #reconciler: Reconciler;
  readonly #applier: RulesetApplier;
  readonly #heartbeatClock: Clock;
  readonly #listeners = new Map<string, Listener>();
  readonly #waiting: ((server: MessageHandler | undefined) => void)[] = [];
  #server: MessageHandler | undefined;
  #method: RedirectMethod = "rewrite";
  #hasNetwork = false;
  #gatewayIP: string | undefined;
  /** Undefined until the Nodes are known. */
  #peerIPs: ReadonlySet<string> | undefined;
  #heartbeat: Timer | undefined;
  #receivedQueries = 0;
  #pendingQueries = 0;

  /** After a restart, the kernel still has the addresses. After a boot, nothing happens until `setNetwork`. */
  constructor(options: FrontendOptions) {
    const { clock, logger } = options;
    this.options = options;
    this.#heartbeatClock = withSharedTimers(clock);
    this.#gatewayIP = bridgeAddress(options.dnsServiceIP);
    this.#applier = new RulesetApplier(hostRunner, logger);
    this.#reconciler = new Reconciler(
      { name: "starting the cluster DNS", clock, logger, coalesceMs: 20, resyncMs: 600_000 },
      () => this.#sync(),
    );
    void this.#reconciler.runNow();
  }

  /** The addresses at which port 53 is the cluster DNS. */
  addresses(): string[] {
    return [this.options.dnsServiceIP].concat(this.#gatewayIP ?? []);
  }

  /** Until this is called, queries go to other nodes, or wait if there are none. */
  serve(server: MessageHandler): void {
    this.#server = server;
    for (const resume of this.#waiting.splice(0)) resume(server);
    this.#reconciler.trigger(0);
  }

  /** Call this when the addresses exist, and when a new pod CIDR has changed that of the pod bridge. */
  setNetwork(gatewayIP: string | undefined): void {
    this.#hasNetwork = true;
    this.#gatewayIP = gatewayIP;
    this.#reconciler.trigger(0);
  }

  /** Takes the addresses of the other nodes. */
  setPeers(peerIPs: readonly string[]): void {
    this.#peerIPs = new Set(peerIPs);
    this.#reconciler.trigger();
  }

  /** Restores the rules if another process has removed them. */
  repair(): void {
    if (this.#applier.isLost()) this.#reconciler.trigger();
  }

  async close(): Promise<void> {
    const { clock } = this.options;
    await this.#reconciler.close();
    this.#heartbeat?.cancel();
    if (this.#listeners.size === 0) return;
    if (this.#hasFailoverRules()) this.#sendHeartbeat(leases.released);
    const isQuiet = async (): Promise<boolean> => {
      const before = this.#receivedQueries;
      await sleep(drain.quietMs, { clock });
      return this.#receivedQueries === before && this.#pendingQueries === 0;
    };
    await waitUntil(isQuiet, { clock, timeoutMs: drain.timeoutMs });
    for (const listener of this.#listeners.values()) await listener.close();
  }

  /** The rules are part of the Service table, which a node lacks if other software does all of its networking. */
  #hasFailoverRules(): boolean {
    return !(this.options.hasExternalCni && this.options.hasExternalProxy);
  }

  async #sync(): Promise<void> {
    const { nodeIP, hasExternalCni } = this.options;
    const handlers = new Map(this.addresses().map((address) => [address, this.#handle]));
    if (hasExternalCni && this.#hasFailoverRules() && this.#peerIPs?.size)
      handlers.set(nodeIP, this.#handlePeer);
    for (const [address, listener] of this.#listeners)
      if (!handlers.has(address) && this.#listeners.delete(address)) await listener.close();
    try {
      const binds = Array.from(
        handlers,
        ([address, handle]) =>
          () =>
            this.#bind(address, handle),
      );
      await attemptAll([...binds, () => this.#redirect()]);
      this.onResult(undefined);
    } catch (error) {
      this.onResult(errorMessage(error));
      throw error;
    } finally {
      if (this.#hasNetwork) await this.#deleteUntranslatedFlows();
    }
  }

  /** A client that has queried while the rules were missing, and keeps its port, would never reach another node. */
  async #deleteUntranslatedFlows(): Promise<void> {
    const { dnsServiceIP, logger } = this.options;
    await deleteFlows({ family: familyOf(dnsServiceIP), protocol: "udp", onlyUnanswered: false }, (flow) =>
      [flow.destination, flow.target].every(({ ip, port }) => ip === dnsServiceIP && port === dnsPort),
    ).catch((error: unknown) =>
      logger.warn("failed to delete stale conntrack entries", { error: String(error) }),
    );
  }

  async #bind(address: string, handle: MessageHandler): Promise<void> {
    if (this.#listeners.has(address)) return;
    try {
      this.#listeners.set(address, await listen(address, serverPort, handle));
    } catch (error) {
      if (hasCode(error, "EADDRNOTAVAIL") && !this.#hasNetwork) return;
      const cause = hasCode(error, "EADDRINUSE") ? "another process uses the port" : errorMessage(error);
      throw new Error(`failed to listen on port ${serverPort} of ${address}: ${cause}`, { cause: error });
    }
  }

  async #redirect(): Promise<void> {
    if (!this.#listeners.has(this.options.dnsServiceIP)) return;
    const apply = (method: RedirectMethod) => this.#applier.apply(compileRedirect(this.addresses(), method));
    try {
      await apply(this.#method).catch(async (error: unknown) => {
        if (!(await readConfinement()).isInUserNamespace) throw error;
        await apply("dnat");
        this.#method = "dnat";
      });
    } catch (error) {
      throw new Error(`failed to apply nftables rules: ${summarizeNftError(error)}`, { cause: error });
    }
    this.#renewLease();
  }

  /** The timer runs on the thread that answers queries, so the lease also ends if that thread hangs. */
  #renewLease(): void {
    const isShared = this.#hasFailoverRules() && this.#peerIPs?.size !== 0;
    const lease = leases[this.#server === undefined ? "starting" : isShared ? "shared" : "sole"];
    this.#sendHeartbeat(lease);
    this.#heartbeat?.cancel();
    this.#heartbeat = this.#heartbeatClock.setTimer(lease.renewMs, () => this.#renewLease());
  }

  #sendHeartbeat(lease: { bytes: number }): void {
    for (const address of this.addresses()) {
      const { bytes } = address === this.#gatewayIP && lease === leases.shared ? leases.gateway : lease;
      this.#listeners.get(address)?.sendToSelf(Buffer.alloc(bytes));
    }
  }

  readonly #handle: MessageHandler = (message, transport, client) => {
    if (this.#server === undefined) return this.#waitForServer(message, transport, client);
    this.#receivedQueries++;
    const response = this.#server(message, transport, client);
    if (!(response instanceof Promise)) return response;
    this.#pendingQueries++;
    return response.finally(() => this.#pendingQueries--);
  };

  /** The whole network can reach the node's address, and must not find an open resolver there. */
  readonly #handlePeer: MessageHandler = (message, transport, client) =>
    this.#peerIPs?.has(client) ? this.#handle(message, transport, client) : undefined;

  readonly #waitForServer: MessageHandler = (message, transport, client) => {
    if (message.length > backlog.queryBytesMax) return undefined;
    // A message from a TCP connection may be a view of a much larger buffer.
    const query = Buffer.from(message);
    if (this.#waiting.length === backlog.queriesMax) this.#waiting.shift()!(undefined);
    return new Promise((resolve) =>
      this.#waiting.push((server) => resolve(server?.(query, transport, client))),
    );
  };
}

/** Returns the gateway address that the previous process has left on the pod bridge. */
function bridgeAddress(serviceIP: string): string | undefined {
  return networkInterfaces()[overlay.bridge]?.find(
    ({ address, family, scopeid }) => family === familyOf(serviceIP) && address !== serviceIP && !scopeid,
  )?.address;
}
