/** Connects to one instance of a DRA driver, and tracks the device health that it reports. */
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

export interface Health {
  health: string;
  message?: string;
}

interface Report {
  devices: {
    device: { poolName: string; deviceName: string } | null;
    health: string | number;
    timeoutSeconds: string;
    message: string;
  }[];
}

/** The supported API versions, newest first. */
export const driverServices = { "v1.DRAPlugin": services.driver, "v1beta1.DRAPlugin": services.olderDriver };

/** The timeouts and the message limit match upstream's. */
const callTimeoutMs = 45_000;
const defaultHealthTtlMs = 30_000;
const rewatchDelayMs = 5_000;
const redialBackoff = { initialMs: 100, maxMs: rewatchDelayMs };
const maxMessageBytes = 1024;
const maxTimerMs = 2 ** 31 - 1;

export class DraDriver {
  readonly #context: HardwareContext;
  readonly #service: ServiceName;
  readonly #healthService: ServiceName;
  readonly #channel: GrpcChannel;
  /** Device health by POOL/DEVICE. */
  #health = new Map<string, Health & { expiresAtMs: number }>();
  #stopWatching: (() => void) | undefined;
  #rewatch: Timer | undefined;
  #redial: Timer | undefined;
  #expiry: Timer | undefined;
  #closed = false;

  /** @param onConnection is called when `isConnected` may have changed. */
  constructor(context: HardwareContext, { endpoint, supportedVersions }: Plugin, onConnection: () => void) {
    this.#context = context;
    const [, service] = Object.entries(driverServices).find(([name]) => supportedVersions.includes(name))!;
    this.#service = service;
    // The older service is tried even if it is not listed, because drivers did not have to list it.
    this.#healthService = supportedVersions.includes(services.driverHealth.name)
      ? services.driverHealth
      : services.olderDriverHealth;
    this.#channel = unixChannel(endpoint, {
      onConnectionChange: () => {
        if (this.#closed) return;
        if (!this.isConnected) this.#reconnect(0);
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

  healthOf({ poolName, deviceName }: ClaimedDevice): Health | undefined {
    const { expiresAtMs = 0, ...health } = this.#health.get(`${poolName}/${deviceName}`) ?? { health: "" };
    return expiresAtMs > this.#context.clock.monotonicMs() ? health : undefined;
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
    this.#expiry?.cancel();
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
    const onEnd = (error: unknown) => {
      if (this.#health.size > 0) this.#updateHealth({ devices: [] });
      if (grpcCodeOf(error) !== "Unimplemented")
        this.#rewatch = this.#context.clock.setTimer(rewatchDelayMs, () => this.#watchHealth());
    };
    this.#stopWatching = this.#channel.watch(
      methodOf(this.#healthService, "NodeWatchResources"),
      {},
      (report: Report) => this.#updateHealth(report),
      onEnd,
    );
  }

  #updateHealth({ devices }: Report): void {
    const nowMs = this.#context.clock.monotonicMs();
    this.#health = new Map(
      devices.map(({ device, health, timeoutSeconds, message }) => [
        `${device?.poolName}/${device?.deviceName}`,
        {
          health: typeof health === "string" ? health : "Unknown",
          ...(message && { message: truncate(message) }),
          expiresAtMs: nowMs + (Math.max(0, Number(timeoutSeconds)) * 1000 || defaultHealthTtlMs),
        },
      ]),
    );
    this.#notify();
  }

  /** Reports a health change now, and again whenever an entry expires. */
  #notify(): void {
    const { clock } = this.#context;
    this.#expiry?.cancel();
    const remainingMs = this.#health
      .values()
      .map(({ expiresAtMs }) => expiresAtMs - clock.monotonicMs())
      .reduce((min, each) => (each > 0 ? Math.min(min, each) : min), Infinity);
    if (remainingMs < Infinity)
      this.#expiry = clock.setTimer(Math.min(Math.ceil(remainingMs), maxTimerMs), () => this.#notify());
    this.#context.onDevices();
  }
}

/** The API's limit is in bytes, not characters. */
function truncate(message: string): string {
  const bytes = Buffer.from(message);
  return bytes.length <= maxMessageBytes ? message : `${bytes.toString("utf8", 0, maxMessageBytes - 6)}...`;
}
