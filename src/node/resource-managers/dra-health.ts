/**
 * Stores the health that DRA drivers report. A report need not list every device, so an entry stays until its own
 * timeout, or until the instance that reported it last stops reporting.
 */
import type { Timer } from "#lib/base/ports.ts";
import type { ClaimedDevice } from "./checkpoint.ts";
import type { HardwareContext } from "./context.ts";

export interface Health {
  health: string;
  message?: string;
}

export interface HealthReport {
  devices: {
    device: { poolName: string; deviceName: string } | null;
    health: string | number;
    timeoutSeconds: string;
    message: string;
  }[];
}

/** One instance of a driver. */
interface Reporter {
  readonly name: string;
}

/** The default timeout and the message limit match upstream's. */
const defaultTtlMs = 30_000;
const maxMessageBytes = 1024;
const maxTimerMs = 2 ** 31 - 1;

export class DraHealth {
  readonly #context: HardwareContext;
  /** By DRIVER/POOL/DEVICE. */
  readonly #entries = new Map<string, { status: Health; expiresAtMs: number; reporter: Reporter }>();
  #expiry: Timer | undefined;

  constructor(context: HardwareContext) {
    this.#context = context;
  }

  of({
    driver,
    poolName,
    deviceName,
  }: Pick<ClaimedDevice, "poolName" | "deviceName"> & { driver: string }): Health | undefined {
    return this.#entries.get(`${driver}/${poolName}/${deviceName}`)?.status;
  }

  update(reporter: Reporter, { devices }: HealthReport): void {
    const nowMs = this.#context.clock.monotonicMs();
    for (const { device, health, timeoutSeconds, message } of devices)
      this.#entries.set(`${reporter.name}/${device?.poolName}/${device?.deviceName}`, {
        status: {
          health: typeof health === "string" ? health : "Unknown",
          ...(message && { message: truncate(message) }),
        },
        expiresAtMs: nowMs + (Math.max(0, Number(timeoutSeconds)) * 1000 || defaultTtlMs),
        reporter,
      });
    this.#expireAndNotify();
  }

  forget(reporter: Reporter): void {
    const { size } = this.#entries;
    for (const [key, entry] of this.#entries) if (entry.reporter === reporter) this.#entries.delete(key);
    if (this.#entries.size < size) this.#expireAndNotify();
  }

  #expireAndNotify(): void {
    const { clock, signal } = this.#context;
    this.#expiry?.cancel();
    if (signal.aborted) return;
    const nowMs = clock.monotonicMs();
    let delayMs = maxTimerMs;
    for (const [key, { expiresAtMs }] of this.#entries)
      if (expiresAtMs <= nowMs) this.#entries.delete(key);
      else delayMs = Math.min(delayMs, Math.ceil(expiresAtMs - nowMs));
    if (this.#entries.size > 0) this.#expiry = clock.setTimer(delayMs, () => this.#expireAndNotify());
    this.#context.onDevices();
  }
}

/** The API's limit is in bytes, not characters. */
function truncate(message: string): string {
  const bytes = Buffer.from(message);
  return bytes.length <= maxMessageBytes ? message : `${bytes.toString("utf8", 0, maxMessageBytes - 6)}...`;
}
