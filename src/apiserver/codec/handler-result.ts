/**
 * The result of an API handler, before it is encoded in the representation that the client requested: an object, a page
 * of a list, or a raw HTTP response.
 */
import type { HttpResponse } from "#lib/base/http.ts";
import type { Column } from "#kube/kinds/kind.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import type { LoadEntries } from "#apiserver/registry/versions.ts";
import type { Resource } from "#apiserver/registry/registry.ts";

export type HandlerResult =
  /** A stored object. Its stored bytes are sent unless a conversion is needed. */
  | { type: "entry"; status: number; resource: Resource; entry: Entry }
  /** An object that is not stored, or that differs from its stored form. */
  | {
      type: "object";
      status: number;
      resource: Resource | undefined;
      object: KubeObject | Record<string, unknown>;
      /** Table columns to use if there is no `resource`. */
      columns?: readonly Column[] | undefined;
    }
  | { type: "list"; resource: Resource; list: ListPage }
  | { type: "raw"; response: HttpResponse };

export interface ListPage {
  /** A list that is not streamed (`shouldStream`) must have its values, in the served version. */
  entries: readonly ListedEntry[];
  load: LoadEntries;
  resourceVersion: string;
  continue: string | undefined;
  remainingItemCount: number | undefined;
}

export function rawResult(response: HttpResponse): HandlerResult {
  return { type: "raw", response };
}

/** Converts a stored entry to the served API version before encoding. Lists are converted by their `load`. */
export async function toServedResult(result: HandlerResult): Promise<HandlerResult> {
  if (result.type !== "entry" || result.resource.converted === undefined) return result;
  const [entry] = await result.resource.converted.convert([result.entry]);
  return { ...result, entry: entry ?? result.entry };
}
