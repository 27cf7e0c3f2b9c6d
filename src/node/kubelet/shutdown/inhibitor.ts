/**
 * Holds a systemd-logind inhibitor lock, through the host's systemd tools, to delay shutdown until pods have
 * terminated. It is used only if grace periods are configured, because they may exceed a unit's stop timeout. Otherwise
 * unit ordering is enough.
 */
import { mkdir, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import { run, startProcess } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";

export interface InhibitorOptions {
  clock: Clock;
  logger: Logger;
  /** The logind drop-in file that sets InhibitDelayMaxSec. */
  dropInPath: string;
  /** Terminates the pods. The shutdown waits for the promise, which must not reject. */
  shutDown(): Promise<void>;
  /** Called if the shutdown is cancelled. */
  onCancel(): void;
}

const logind = ["org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager"];
const match = `type=signal,sender=${logind[0]},member=PrepareForShutdown`;
/** The lock holder exits when its stdin closes, so the lock is released however this process exits. */
const holderScript = 'exec 3<&0; (read -r _ <&3; kill $$) >/dev/null 2>&1 & exec busctl monitor --match="$0"';
const timeoutMs = 10_000;
const retryMs = 60_000;
const cancelPollIntervalMs = 2_000;

export class Inhibitor {
  readonly #options: InhibitorOptions;
  readonly #mutex = new Semaphore(1);
  #seconds = 0;
  #holder: ChildProcess | undefined;
  #timer: Timer | undefined;
  #isShuttingDown = false;
  #isClosed = false;

  constructor(options: InhibitorOptions) {
    this.#options = options;
  }

  /** Requests a shutdown delay of `seconds`, or releases the lock for 0. Never rejects. */
  hold(seconds: number): Promise<void> {
    return this.#mutex.use(async () => {
      if (this.#isShuttingDown || (seconds === this.#seconds && (seconds === 0 || this.#holder))) return;
      this.#seconds = seconds;
      this.#timer?.cancel();
      await this.#configureLogind(seconds).catch((error: unknown) =>
        this.#options.logger.warn("failed to set logind's InhibitDelayMaxSec", { error: String(error) }),
      );
      if (seconds === 0) this.#release();
      else if (this.#holder === undefined)
        await this.#acquire().catch((error: unknown) => this.#retryLater(errorMessage(error)));
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.hold(0);
    this.#timer?.cancel();
  }

  async #configureLogind(seconds: number): Promise<void> {
    const { dropInPath } = this.#options;
    await mkdir(dirname(dropInPath), { recursive: true, mode: 0o755 });
    if (seconds === 0) await rm(dropInPath, { force: true });
    else await writeFile(dropInPath, `[Login]\nInhibitDelayMaxSec=${seconds}\n`, { mode: 0o644 });
    await run("systemctl", ["kill", "--signal=HUP", "systemd-logind.service"], { timeoutMs });
  }

  async #acquire(): Promise<void> {
    const args = ["--what=shutdown", "--mode=delay", "--who=Trivet", "--why=Pods need time to terminate"];
    const child = await startProcess("systemd-inhibit", [...args, "/bin/sh", "-c", holderScript, match]);
    this.#holder = child;
    let stderr = "";
    child.stderr.on("data", (text: Buffer) => (stderr = text.toString().trim()));
    child.stdout.on("data", () => void this.#checkForShutdown());
    child.on("exit", () => this.#holder === child && this.#retryLater(stderr));
  }

  #retryLater(reason: string): void {
    const { clock, logger } = this.#options;
    this.#release();
    logger.warn("failed to hold the shutdown inhibitor lock; will retry", { why: reason });
    this.#timer = clock.setTimer(retryMs, () => void this.hold(this.#seconds));
  }

  #release(): void {
    this.#holder?.stdin?.end();
    this.#holder = undefined;
  }

  /** Confirms the shutdown with logind, because any process can send the D-Bus signal. */
  async #checkForShutdown(): Promise<void> {
    if ((await isPreparing()) !== true || this.#isShuttingDown) return;
    this.#isShuttingDown = true;
    await this.#options.shutDown();
    this.#release();
    this.#awaitCancel();
  }

  #awaitCancel(): void {
    if (this.#isClosed) return;
    this.#timer = this.#options.clock.setTimer(cancelPollIntervalMs, () => {
      void isPreparing().then((preparing) =>
        preparing === false ? this.#options.onCancel() : this.#awaitCancel(),
      );
    });
  }
}

/** Returns undefined if logind does not respond. */
function isPreparing(): Promise<boolean | undefined> {
  return run("busctl", ["get-property", ...logind, "PreparingForShutdown"], { timeoutMs }).then(
    (output) => output.trim() === "b true",
    () => undefined,
  );
}
