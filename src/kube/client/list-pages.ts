/** Lists any number of objects, with one page in memory at a time. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Client, ListOptions, TypedResource } from "./types.ts";

/** Yields at least one page. All pages have the same resourceVersion, and rejects with Expired if that is compacted. */
export async function* listPages<T extends KubeObject>(
  client: Pick<Client, "list">,
  resource: TypedResource<T>,
  options: Omit<ListOptions, "continue"> = {},
): AsyncGenerator<{ items: T[]; resourceVersion: string }> {
  let next: string | undefined;
  do {
    const page = await client.list(resource, { limit: 500, ...options, ...(next && { continue: next }) });
    next = page.continue;
    yield page;
  } while (next !== undefined);
}
