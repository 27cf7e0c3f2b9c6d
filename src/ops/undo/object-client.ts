/**
 * The dynamic API client of the undo commands, `trivet undelete` and `trivet rollback`. The request path is derived
 * from the object's type, version and name.
 */
import { ignoreReasons } from "#lib/base/errors.ts";
import { listPages } from "#kube/client/list-pages.ts";
import type { Client, DeleteOptions, PatchType, ResourceName, WriteOptions } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Catalog } from "./plan/catalog.ts";
import { isTracked } from "./plan/tracked.ts";
import { undoManager } from "./plan/step.ts";

export class ObjectClient {
  readonly #client: Client;
  readonly #catalog: Catalog;

  constructor(client: Client, catalog: Catalog) {
    this.#client = client;
    this.#catalog = catalog;
  }

  /** Returns the live object with the same name, or undefined if there is none. */
  async find(object: KubeObject): Promise<KubeObject | undefined> {
    return this.#client.get(...this.#locate(object)).catch(ignoreReasons("NotFound"));
  }

  async create(object: KubeObject, options: WriteOptions = {}): Promise<KubeObject> {
    return this.#client.create(this.#catalog.resourceOf(object), object, {
      fieldManager: undoManager,
      ...options,
    });
  }

  async update(object: KubeObject, options: WriteOptions = {}): Promise<KubeObject> {
    return this.#client.update(this.#catalog.resourceOf(object), object, {
      fieldManager: undoManager,
      ...options,
    });
  }

  async patch(
    object: KubeObject,
    type: PatchType,
    patch: unknown,
    options: WriteOptions = {},
  ): Promise<KubeObject> {
    return this.#client.patch(...this.#locate(object), type, patch, {
      fieldManager: undoManager,
      ...options,
    });
  }

  /** Deletes with a UID precondition, so that a newer object with the same name is never deleted. */
  async delete(
    object: KubeObject,
    propagationPolicy: NonNullable<DeleteOptions["propagationPolicy"]>,
  ): Promise<void> {
    const options = { propagationPolicy, preconditions: { uid: object.metadata.uid ?? "" } };
    await this.#client.delete(...this.#locate(object), options).catch(ignoreReasons("NotFound", "Conflict"));
  }

  #locate(object: KubeObject): [ResourceName, string | undefined, string] {
    return [this.#catalog.resourceOf(object), object.metadata.namespace, object.metadata.name ?? ""];
  }
}

/** Lists all objects of a resource that pass `filter`. By default, these are the objects that undo tracks. */
export async function listTrackedObjects(
  client: Client,
  resource: ResourceName,
  namespace?: string,
  filter = isTracked,
): Promise<KubeObject[]> {
  const objects: KubeObject[] = [];
  for await (const { items } of listPages(client, resource, namespace === undefined ? {} : { namespace }))
    objects.push(...items.filter(filter));
  return objects;
}

const maxConcurrency = 16;

/** Runs `work` with bounded concurrency. After a failure, it starts no further items and rejects. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<void> {
  // When one worker throws, its loop closes the shared generator, which stops the others.
  const queue = (function* () {
    yield* items;
  })();
  const workers = Array.from({ length: maxConcurrency }, async () => {
    for (const item of queue) await work(item);
  });
  await Promise.allSettled(workers);
  await Promise.all(workers);
}
