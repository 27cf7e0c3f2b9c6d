/** Connects to one instance of a DRA driver, and watches the device health that it reports. */
import { backoffMs } from "#lib/base/backoff.ts";
import type { Timer } from "#lib/base/ports.ts";
import { methodOf, unixChannel } from "#lib/grpc/channel.ts";
import type { GrpcChannel, ServiceName } from "#lib/grpc/channel.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { grpcCodeOf } from "#lib/grpc/errors.ts";
import type { Plugin } from "#node/plugin-registry/handshake.ts";
import { services } from "./plugin-grpc.ts";
import type { ClaimedDevice } from "./checkpoint.ts";
import type { HardwareContext } from "./context.ts";
import type { DraHealth, HealthReport } from "./dra-health.ts";

/** The supported API versions, newest first. */
export const driverServices = { "v1.DRAPlugin": services.driver, "v1beta1.DRAPlugin": services.olderDriver };

/** The timeouts match upstream's. */
const callTimeoutMs = 45_000;
const rewatchDelayMs = 5_000;
const redialBackoff = { initialMs: 100, maxMs: rewatchDelayMs };

export class DraDriver {
  readonly name: string;
  readonly #context: HardwareContext;
  readonly #service: ServiceName;
  readonly #healthService: ServiceName;
  readonly #channel: GrpcChannel;
  readonly #health: DraHealth;
  #stopWatching: (() => void) | undefined;
  #rewatch: Timer | undefined;
  #redial: Timer | undefined;
  /** The next connection is asked again, because the driver may have been upgraded. */
  #lacksHealthService = false;
  #closed = false;

  /** @param onConnection is called when `isConnected` may have changed. */
  constructor(
    context: HardwareContext,
    { name, endpoint, supportedVersions }: Plugin,
    health: DraHealth,
    onConnection: () => void,
  ) {
    this.name = name;
    this.#context = context;
    this.#health = health;
    const [, service] = Object.entries(driverServices).find(([each]) => supportedVersions.includes(each))!;
    this.#service = service;
    // The older service is tried even if it is not listed, because drivers did not have to list it.
    this.#healthService = supportedVersions.includes(services.driverHealth.name)
      ? services.driverHealth
      : services.olderDriverHealth;
    this.#channel = unixChannel(endpoint, {
      onConnectionChange: () => {
        if (this.#closed) return;
        if (!this.isConnected) this.#reconnect(0);
        else if (this.#lacksHealthService) this.#watchHealth();
        onConnection();
      },
    });
    this.#channel.connect().catch(() => this.#reconnect(0));
    this.#watchHealth();
  }

  /** The socket's existence is not enough, because a killed driver leaves it behind. */
  get isConnected(): boolean {
    return this.#channel.isConnected;
  }

  /** Prepares or unprepares a claim. Error messages match upstream's. */
  async call(
    method: "NodePrepareResources" | "NodeUnprepareResources",
    claim: { namespace: string; name: string; uid: string },
  ): Promise<ClaimedDevice[]> {
    const { signal } = this.#context;
    signal.throwIfAborted();
    type Response = { claims: Record<string, { devices?: ClaimedDevice[]; error: string } | null> };
    const { claims } = await this.#channel
      .call<Response>(
        methodOf(this.#service, method),
        { claims: [claim] },
        { timeoutMs: callTimeoutMs, signal },
      )
      .catch((cause: unknown) => {
        throw new Error(`${method}: ${errorMessage(cause)}`, { cause });
      });
    const result = claims[claim.uid];
    if (result === undefined) throw new Error(`${method} skipped 1 ResourceClaims`);
    if (result?.error) throw new Error(`${method} failed for ResourceClaim ${claim.name}: ${result.error}`);
    return result?.devices ?? [];
  }

  close(): void {
    this.#closed = true;
    this.#stopWatching?.();
    this.#rewatch?.cancel();
    this.#health.forget(this);
    this.#redial?.cancel();
    this.#channel.close();
  }

  #reconnect(retries: number): void {
    if (this.#closed) return;
    this.#redial?.cancel();
    this.#redial = this.#context.clock.setTimer(backoffMs(redialBackoff, retries), () => {
      this.#channel.connect().catch(() => this.#reconnect(retries + 1));
    });
  }

  #watchHealth(): void {
    this.#lacksHealthService = false;
    const onEnd = (error: unknown) => {
      this.#health.forget(this);
      this.#lacksHealthService = grpcCodeOf(error) === "Unimplemented";
      if (!this.#lacksHealthService)
        this.#rewatch = this.#context.clock.setTimer(rewatchDelayMs, () => this.#watchHealth());
    };
    this.#stopWatching = this.#channel.watch(
      methodOf(this.#healthService, "NodeWatchResources"),
      {},
      (report: HealthReport) => this.#health.update(this, report),
      onEnd,
    );
  }
}
