/**
 * The part of image sharing that every kubelet loads. It watches the catalogue, serves /images/, and responds to the
 * image puller. The rest is loaded when there is an image to share.
 */
import { existsSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { StatusError } from "#lib/base/errors.ts";
import {
  catalogueFromConfigMap,
  catalogueName,
  catalogueNamespace,
  imageDistribution,
} from "#kube/contracts/shared-images.ts";
import type { Catalogue, ImageDistribution, ImportedImage } from "#kube/contracts/shared-images.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import { configMaps, nodes } from "#kube/kinds/resources.ts";
import type { SharedImages } from "../image-puller.ts";
import { isNodeReady } from "../plan/node-status.ts";
import type { ConfigMap } from "../types.ts";
import { unlessAborted } from "#lib/async/unless-aborted.ts";
import type { SharingService } from "./service.ts";
import type { SharingContext } from "./context.ts";

/** The state that is returned to the CLI. */
export interface SharingState {
  isDisabled: boolean;
  /** Undefined until the catalogue has been read from the API. */
  catalogue: Catalogue | undefined;
  /** The reason for each rejected import, by import ID. */
  refusals: Record<string, string>;
}

export interface ClusterSpread {
  spreads: ImageDistribution[];
  readyNodes: string[];
}

/** A container start waits this long for the catalogue. Containers must also restart while the API is unavailable. */
const refreshTimeoutMs = 5_000;

export class ImageSharing implements SharedImages {
  readonly #context: SharingContext;
  readonly #informer: IndexedInformer<ConfigMap>;
  #catalogue: Catalogue | undefined;
  #service: Promise<SharingService | undefined> | undefined;
  #refreshing: Promise<void> | undefined;
  #isClosed = false;

  constructor(context: SharingContext) {
    this.#context = context;
    const { client, clock, logger } = context;
    const scope = { namespace: catalogueNamespace, fieldSelector: `metadata.name=${catalogueName}` };
    this.#informer = createInformer<ConfigMap>({ client, clock, logger, resource: configMaps, ...scope });
    this.#informer.onChange(() => this.#onCatalogueChange());
    void this.#informer.whenSynced().then(() => this.#onCatalogueChange());
  }

  async ensureCopied(name: string, isPresent: boolean, onWait: () => void): Promise<boolean> {
    // After an outage, the watch of pods may resume before the watch of the catalogue.
    if ((isPresent && !this.#informer.synced) || (await this.holds(name)))
      await (this.#refreshing ??= this.#refresh().finally(() => (this.#refreshing = undefined)));
    const service = await this.#load();
    const attempt = service?.reconciler.ensureCopied(name, isPresent);
    if (attempt) onWait();
    await attempt;
    return (
      service !== undefined && (service.reconciler.isDesired(name) || service.recordsOf(name).length > 0)
    );
  }

  async outdatedReason(name: string): Promise<string | undefined> {
    return (await this.#load())?.reconciler.outdatedReason(name);
  }

  async fallbackImport(name: string, always: boolean): Promise<ImportedImage | undefined> {
    const service = await this.#load();
    if (!service) return undefined;
    const candidates = service
      .recordsOf(name)
      .filter(({ image }) => always || (image.approved === false && image.node !== this.#context.nodeName));
    return (await service.current(name, candidates))?.image;
  }

  async holds(name: string): Promise<boolean> {
    return ((await this.#load())?.recordsOf(name).length ?? 0) > 0;
  }

  async sendBlob(caller: string, url: URL, response: ServerResponse): Promise<void> {
    const service = await this.#load();
    if (!service) throw new StatusError("NotFound", "this node has no shared images");
    return service.uploads.send(caller, url, response);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#informer.stop();
    await (await this.#service)?.close();
  }

  /** Serves the CLI. `route` is "METHOD PATH". */
  async runCommand(route: string): Promise<SharingState | ClusterSpread> {
    const { client, runtime, onImage } = this.#context;
    if (route === "GET /images/spread") {
      const { items } = await client.list(nodes, { resourceVersion: "0" });
      const readyNodes = items
        .filter(({ status }) => isNodeReady(status))
        .map(({ metadata }) => metadata.name);
      return { spreads: this.#catalogue ? imageDistribution(this.#catalogue, items) : [], readyNodes };
    }
    const service = await this.#load();
    if (route === "POST /images/changed") {
      await service?.offer();
      void service?.reconciler.requestSync();
      for (const { repoTags, repoDigests } of await runtime.listImages())
        for (const name of [...repoTags, ...repoDigests]) onImage(name);
    } else if (route !== "GET /images/state") throw new StatusError("NotFound", `route ${route} not found`);
    return {
      isDisabled: this.#isDisabled(),
      catalogue: this.#catalogue,
      refusals: Object.fromEntries(service?.rejections ?? []),
    };
  }

  async #refresh(): Promise<void> {
    const { client, logger } = this.#context;
    try {
      const read = client.get(configMaps, catalogueNamespace, catalogueName);
      this.#informer.apply(await unlessAborted(read, AbortSignal.timeout(refreshTimeoutMs)));
    } catch (error) {
      logger.debug("failed to refresh the image catalogue", { error: String(error) });
    }
  }

  #isDisabled(): boolean {
    return this.#informer.synced && this.#informer.size === 0;
  }

  #onCatalogueChange(): void {
    try {
      this.#catalogue = catalogueFromConfigMap(this.#informer.list()[0]);
    } catch (error) {
      this.#context.logger.warn(`failed to parse ConfigMap ${catalogueName}`, { error: String(error) });
    }
    void this.#load().then((service) => service?.reconciler.requestSync());
  }

  /** Never rejects, because pods must start without image sharing. A failed load is retried on the next call. */
  async #load(): Promise<SharingService | undefined> {
    if (this.#service || this.#isClosed) return this.#service;
    if (!this.#catalogue?.images.length && !existsSync(this.#context.dir)) return undefined;
    this.#service = this.#startService().catch((error: unknown) => {
      this.#context.logger.warn("failed to start image sharing", { error: String(error) });
      this.#service = undefined;
      return undefined;
    });
    return this.#service;
  }

  async #startService(): Promise<SharingService> {
    const service = new (await import("./service.ts")).SharingService({
      ...this.#context,
      catalogue: () => this.#catalogue,
      isDisabled: () => this.#isDisabled(),
      onCatalogue: (stored) => this.#informer.apply(stored),
    });
    void service.offer();
    return service;
  }
}
