/** Wraps the CRI image calls: a pull is flushed to disk, and an image is verified before it counts as present. */
import { systemClock } from "#lib/async/system-clock.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { RuntimeImage } from "../cri/messages.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import { noDescriptorCodes } from "#lib/host/descriptors.ts";
import { isUnavailable } from "../cri/runtime-client.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import type { ImageSource } from "../pulls/transfers.ts";
import { CorruptImageError, makeDurable } from "./durable-layers.ts";
import type { Unpacking } from "./durable-layers.ts";
import { ImageStore } from "./image-store.ts";

const maxCacheEntries = 1000;

export class VerifiedImages {
  readonly #runtime: RuntimeClient;
  readonly #logger: Logger;
  /** Whether each image may be used, by image ID. The cache is in memory, so it never outlives a power cut. */
  readonly #checks = new Map<string, Promise<boolean>>();
  readonly #source = new Lazy<ImageSource>(async () => {
    const { ResumablePulls } = await import("../pulls/resumable-pulls.ts");
    return new ResumablePulls(this.#runtime, systemClock, this.#logger);
  });

  constructor(runtime: RuntimeClient, logger: Logger) {
    this.#runtime = runtime;
    this.#logger = logger;
  }

  async imageStatus(name: string): Promise<RuntimeImage | undefined> {
    const image = await this.#runtime.imageStatus(name);
    return image && (await (this.#checks.get(image.id) ?? this.#check(name, image.id))) ? image : undefined;
  }

  async pullImage(...request: Parameters<ImageSource["pullImage"]>): Promise<string> {
    using store = new ImageStore(this.#runtime.socketPath);
    const before = await store.layers();
    const id = await (await this.#source.get()).pullImage(...request);
    await this.#check(request[0], id, { before });
    return id;
  }

  #check(name: string, id: string, unpacking?: Unpacking): Promise<boolean> {
    if (this.#checks.size >= maxCacheEntries) this.#checks.clear();
    const check = this.#verify(name, id, unpacking);
    this.#checks.set(id, check);
    return check;
  }

  async #verify(name: string, id: string, unpacking?: Unpacking): Promise<boolean> {
    using store = new ImageStore(this.#runtime.socketPath);
    try {
      const files = await makeDurable(store, id, unpacking);
      if (files > 0) this.#logger.warn("repaired corrupt files of an image", { name, files });
      return true;
    } catch (error) {
      this.#checks.delete(id);
      if (isUnavailable(error) || hasCode(error, ...noDescriptorCodes)) throw error;
      this.#logger.warn("failed to verify image", { name, error: errorMessage(error) });
      // A disk that is too full to verify unmarked layers must not stop all pods.
      return !(error instanceof CorruptImageError);
    }
  }
}
