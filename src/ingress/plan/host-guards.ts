/**
 * Finds the host-wide access control filters (guards) that apply to an entry of the ingress routing table. For example,
 * a `deny` in the `server-snippet` annotation of one Ingress also restricts other Ingresses on that hostname.
 */
import { sumOf } from "./budgets.ts";
import type { Draft } from "./draft.ts";
import type { Filter } from "./model.ts";
import { restrictsAccess } from "./sites.ts";
import type { Entry, Protection } from "./sites.ts";
import { keyOf, namespaceOf, Problem } from "./view.ts";

interface Guards {
  bytes: number;
  /** Builds the filters. Call this only after `bytes` has been counted against the routing table's size limits. */
  filters(): Filter[];
  /** False if requests only lose headers. */
  restrictsAccess: boolean;
  /** Adds the headers that are stripped on the whole host to an entry's own protection. */
  extend(own: Protection | undefined): Protection | undefined;
}

const jsonCache = new WeakMap<Filter[], string>();

export class HostGuards {
  readonly #draft: Draft;
  readonly #cache = new Map<string, Guards | Problem | undefined>();

  constructor(draft: Draft) {
    this.#draft = draft;
  }

  /** Returns a Problem if access control that applies to the entry's namespace cannot be enforced. */
  forEntry(hostname: string, { source, isChallenge }: Entry): Guards | Problem | undefined {
    const { hostProtections, owners } = this.#draft;
    const all = hostProtections.get(hostname);
    if (!all || !source || isChallenge) return undefined;
    const namespace = namespaceOf(source.object);
    return this.#cache.getOrInsertComputed(`${namespace} ${hostname}`, () => {
      const applicable = all.filter(
        ({ object }) =>
          namespaceOf(object) === namespace ||
          (object.kind === "Ingress" && owners.isOwner(object, hostname)),
      );
      if (applicable.length === 0) return undefined;
      const cause = applicable.find(({ isClosed }) => isClosed)?.object;
      if (cause)
        return new Problem(
          "HostnameClosed",
          `the access control of ${cause.kind} ${keyOf(cause)} for ${hostname} cannot be enforced`,
        );
      // Remove duplicates, because Helm charts often put the same snippet on all their Ingresses.
      const distinct = new Map(
        applicable.map(({ guards }) => [jsonCache.getOrInsertComputed(guards, JSON.stringify), guards]),
      );
      const headers = new Set(applicable.flatMap(({ strippedHeaders }) => strippedHeaders));
      const extended = new Map<Protection | undefined, Protection>();
      const withHeaders = (own: Protection | undefined): Protection => {
        const strippedHeaders = [...headers.union(new Set(own?.strippedHeaders))];
        return { isClosed: false, guards: [], ...own, strippedHeaders };
      };
      return {
        bytes: sumOf(distinct.keys(), ({ length }) => length),
        filters: () => [...distinct.values()].flat(),
        restrictsAccess: applicable.some(restrictsAccess),
        extend: (own) => (headers.size === 0 ? own : extended.getOrInsertComputed(own, withHeaders)),
      };
    });
  }
}
