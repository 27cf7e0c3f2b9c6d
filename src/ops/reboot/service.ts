/**
 * The part of rolling reboots that a control-plane node runs. It serves the record. On the leader, it starts the driver
 * process while a reboot is running, and periodically during the maintenance window.
 */
import { once } from "node:events";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Backend, Watch } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { DeclaredRoute } from "#lib/base/http.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { isWindowOpen } from "#kube/contracts/maintenance-window.ts";
import { json, parseBody, withStatusErrors } from "#cluster/state/management-route.ts";
import { readStored, updateStored } from "#cluster/state/stored-json.ts";
import { rebootKey, rebootRoute, rebootSchema } from "./record.ts";

interface ServiceOptions {
  backend: Backend;
  clock: Clock;
  logger: Logger;
  window(): string;
  /** The process must exit when its standard input ends. */
  startDriver(flags: string[]): Promise<ChildProcess>;
}

const windowCheckMs = 60_000;
/** Each inspection starts a process on every node. */
const inspectionIntervalMs = 600_000;

export class RebootService {
  readonly #options: ServiceOptions;
  readonly #reconciler: Reconciler;
  readonly #unsubscribe: () => void;
  #isLeading = false;
  #watch: Watch | undefined;
  #driver: ChildProcess | undefined;
  #inspectionDueMs = 0;

  constructor(options: ServiceOptions) {
    const { backend, clock, logger } = (this.#options = options);
    const backoff = { initialMs: 1_000, maxMs: windowCheckMs };
    this.#reconciler = new Reconciler({ name: "rolling reboot", clock, logger, backoff }, () =>
      this.#reconcile(),
    );
    this.#unsubscribe = backend.onLeadership(({ leading }) => {
      this.#isLeading = leading;
      // The former leader is probably restarting, and could not be inspected now.
      this.#inspectionDueMs = clock.monotonicMs() + windowCheckMs;
      this.restartDriver();
    });
  }

  /** A driver keeps the credentials that it started with. */
  restartDriver(): void {
    this.#driver?.stdin?.end();
    this.#reconciler.trigger();
  }

  async close(): Promise<void> {
    this.#unsubscribe();
    this.#isLeading = false;
    this.#driver?.kill("SIGKILL");
    await this.#reconciler.close();
    this.#watch?.cancel();
  }

  async #reconcile(): Promise<number | void> {
    const { backend, clock } = this.#options;
    if (!this.#isLeading) return;
    this.#watch ??= backend.watch(
      { key: rebootKey },
      {
        onEvents: (events) => events.length > 0 && this.#reconciler.trigger(),
        onEnd: () => (this.#watch = undefined),
      },
    );
    const reboot = await readStored(backend, rebootKey, rebootSchema);
    const window = this.#options.window();
    const isInspectionDue = clock.monotonicMs() >= this.#inspectionDueMs;
    if (reboot?.state === "running") await this.#runDriver([]);
    else if (isInspectionDue && isWindowOpen(window, clock.nowMs())) {
      await this.#runDriver(["--window", window]);
      this.#inspectionDueMs = clock.monotonicMs() + inspectionIntervalMs;
    }
    return windowCheckMs;
  }

  async #runDriver(flags: string[]): Promise<void> {
    if (!this.#isLeading) return;
    const driver = (this.#driver = await this.#options.startDriver(flags));
    const [code] = (await once(driver, "exit").finally(() => (this.#driver = undefined))) as [number | null];
    if (code !== 0) throw new Error(`the driver exited with ${code ?? driver.signalCode}`);
  }
}

export function recordRoute(backend: Backend): DeclaredRoute {
  return {
    path: `/trivet/v1/${rebootRoute}`,
    methods: ["GET", "PUT"],
    access: "administrators",
    handler: withStatusErrors(async (request) => {
      if (request.method === "GET")
        return json(200, { reboot: await readStored(backend, rebootKey, rebootSchema) });
      const reboot = parseBody(rebootSchema, request);
      await updateStored(backend, rebootKey, rebootSchema, (stored) => {
        if (reboot.revision === (stored?.revision ?? 0) + 1) return reboot;
        throw new StatusError("Conflict", "the rolling reboot has changed meanwhile: try again");
      });
      return json(200, {});
    }),
  };
}

/** A restored record must not reboot anything. The driver still removes its cordon. */
export function cancelRestoredReboot(backend: Backend): Promise<void> {
  return updateStored(
    backend,
    rebootKey,
    rebootSchema,
    (stored) => stored && { ...stored, isCancelRequested: true },
  );
}
