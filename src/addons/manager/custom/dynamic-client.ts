/**
 * A dynamic client for applying add-on manifests, which accesses objects of any kind through discovery. An instance
 * caches discovery, so create one for each reconciliation. With `fenceTerm`, writes fail once that leadership term has
 * ended.
 */
import { ignoreStatusCodes } from "#lib/base/errors.ts";
import { listPages } from "#kube/client/list-pages.ts";
import type { ApiClient, Client, ResourceName, TypedResource } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { groupVersionOf } from "./manifest.ts";
import type { ObjectReference } from "./record.ts";

export interface ServedResource extends ResourceName {
  kind: string;
  namespaced: boolean;
  verbs: string[];
}

/** A condition that is expected to resolve on its own. The message completes the phrase "waiting for". */
export class PendingError extends Error {
  override name = "PendingError";
}

export const fieldManager = "trivet-addons";

/**
 * A resourceVersion that is ignored if the apply creates the object, and causes a conflict if the object was created
 * concurrently.
 */
const createOnlyVersion = String(Number.MAX_SAFE_INTEGER);

export class DynamicClient {
  readonly client: ApiClient;
  readonly #writeOptions: { fenceTerm?: number; dryRun?: boolean; fieldManager?: string };
  readonly #discoveryCache = new Map<string, ServedResource[]>();

  constructor(
    client: ApiClient,
    writeOptions: { fenceTerm: number } | { dryRun: true } | { fieldManager: string },
  ) {
    this.client = client;
    this.#writeOptions = writeOptions;
  }

  async apiVersions(): Promise<string[]> {
    const { groups } = (await this.client.getPath("/apis")) as {
      groups: { versions: { groupVersion: string }[] }[];
    };
    return ["v1", ...groups.flatMap((group) => group.versions.map((each) => each.groupVersion))];
  }

  async resourcesOf(apiVersion: string): Promise<ServedResource[]> {
    const cached = this.#discoveryCache.get(apiVersion);
    if (cached !== undefined) return cached;
    const path = `${apiVersion.includes("/") ? "/apis" : "/api"}/${apiVersion}`;
    const list = (await unlessMissing(this.client.getPath(path))) as
      | { resources?: (ServedResource & { name: string })[] }
      | undefined;
    const served = (list?.resources ?? [])
      .filter(({ name }) => !name.includes("/"))
      .map((each) => ({ ...each, ...groupVersionOf(apiVersion), plural: each.name }));
    this.#discoveryCache.set(apiVersion, served);
    return served;
  }

  async resourceOf(type: { apiVersion?: string; kind?: string }): Promise<ServedResource | undefined> {
    return (await this.resourcesOf(type.apiVersion ?? "")).find(({ kind }) => kind === type.kind);
  }

  async requireResource(object: KubeObject): Promise<ServedResource> {
    const resource = await this.resourceOf(object);
    if (resource === undefined)
      throw new PendingError(`the API to serve ${object.kind} in ${object.apiVersion}`);
    return resource;
  }

  async get(reference: ObjectReference): Promise<KubeObject | undefined> {
    const resource = await this.resourceOf(reference);
    const namespace = resource?.namespaced ? reference.namespace : undefined;
    return resource && unlessMissing(this.client.get(resource, namespace, reference.name));
  }

  /**
   * Updates `live`, or creates the object if `live` is undefined. Never modifies a different object with the same name.
   */
  async apply(object: KubeObject, live: KubeObject | undefined): Promise<KubeObject> {
    const { namespace, name = "" } = object.metadata;
    const precondition =
      live === undefined ? { resourceVersion: createOnlyVersion } : { uid: live.metadata.uid };
    const body = { ...object, metadata: { ...object.metadata, ...precondition } };
    const options = { fieldManager, ...this.#writeOptions, force: true };
    return this.client.patch(await this.requireResource(object), namespace, name, "apply", body, options);
  }

  async mergePatch(live: KubeObject, patch: object): Promise<KubeObject> {
    const { namespace, name = "" } = live.metadata;
    return this.client.patch(
      await this.requireResource(live),
      namespace,
      name,
      "merge",
      patch,
      this.#writeOptions,
    );
  }

  async delete(live: KubeObject): Promise<void> {
    const { namespace, name = "", uid = "", deletionTimestamp } = live.metadata;
    if (deletionTimestamp !== undefined || this.#writeOptions.dryRun) return;
    const options = {
      ...this.#writeOptions,
      propagationPolicy: "Background",
      preconditions: { uid },
    } as const;
    await unlessMissing(this.client.delete(await this.requireResource(live), namespace, name, options));
  }
}

export async function* listAllPages<T extends KubeObject>(
  client: Client,
  resource: TypedResource<T>,
  namespace?: string,
): AsyncGenerator<T> {
  for await (const { items } of listPages(client, resource, namespace ? { namespace } : {})) yield* items;
}

export async function unlessMissing<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch(ignoreStatusCodes(404));
}
