/** Tracks the running containers that hold devices, and gives each the devices that it may open now. */
import { errorMessage } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { Attachment } from "./attachment.ts";
import type { Guards } from "./host/guards.ts";
import type { Device } from "./plan/device.ts";
import { resolveHolding } from "./plan/grants.ts";
import type { Holding } from "./plan/grants.ts";

export interface ContainerRuntime {
  /** Returns containerd's verbose status, or undefined unless the container is running. */
  runningContainerInfo(id: string): Promise<string | undefined>;
  stopContainer(id: string, timeoutSeconds: number): Promise<void>;
}

export interface Holder {
  containerId: string;
  holdings: Holding[];
}

export class AttachedContainers {
  readonly #runtime: ContainerRuntime;
  readonly #guards: Guards;
  readonly #logger: Logger;
  readonly #attachments = new Map<string, Attachment>();

  constructor(runtime: ContainerRuntime, guards: Guards, logger: Logger) {
    this.#runtime = runtime;
    this.#guards = guards;
    this.#logger = logger;
  }

  /** `devices` must have been scanned after `holders` were listed. A failure for one container affects no other. */
  async sync(holders: readonly Holder[], devices: readonly Device[]): Promise<void> {
    for (const [id, attachment] of this.#attachments)
      if (!holders.some(({ containerId }) => containerId === id) && this.#attachments.delete(id))
        await attachment.close();
    const running = holders.flatMap(({ holdings }) => holdings);
    const updates = holders.map(async ({ containerId, holdings }) => {
      const assignments = holdings.flatMap((holding) => {
        const device = resolveHolding(holding, running, devices);
        return typeof device === "string" ? [] : [{ holding, device }];
      });
      const attachment = this.#attachments.get(containerId) ?? (await this.#attach(containerId));
      await attachment
        ?.update(assignments)
        .catch((error) => this.#failClosed(containerId, attachment, error));
    });
    await Promise.allSettled(updates);
    await Promise.all(updates);
    await this.#guards.takeOver();
  }

  /** Needs neither containerd nor sysfs, which may both be slow. The next `sync` repeats what fails. */
  revokeUnplugged(): void {
    for (const [id, attachment] of this.#attachments)
      attachment
        .update()
        .catch((error: unknown) => this.#failClosed(id, attachment, error))
        .catch(() => undefined);
  }

  /** The containers keep their devices. */
  async close(): Promise<void> {
    await Promise.all(this.#attachments.values().map((each) => each.close()));
  }

  async #attach(id: string): Promise<Attachment | undefined> {
    const info = await this.#runtime.runningContainerInfo(id);
    return info === undefined
      ? undefined
      : this.#attachments.getOrInsert(id, new Attachment(info, this.#guards));
  }

  /** The kubelet starts the container again, with the right devices. */
  async #failClosed(id: string, attachment: Attachment, error: unknown): Promise<void> {
    if ((await this.#runtime.runningContainerInfo(id)) === undefined) return;
    if (attachment.hasWantedNodes) throw error;
    this.#logger.warn("failed to change the devices of a running container; killing it", {
      id,
      error: errorMessage(error),
    });
    await this.#runtime.stopContainer(id, 0);
  }
}
