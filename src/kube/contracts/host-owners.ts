/** Decides which namespace owns a hostname, and whose requests a new claim on a hostname would take without consent. */
import { isObject } from "#lib/base/json.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { succeeds } from "#lib/base/errors.ts";
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import {
  hostClaimsOf,
  listenersOf,
  routeSubjectOf,
  sharesHostsWith,
  shareWildcardAnnotation,
} from "./host-claims.ts";
import type { HostKind } from "./host-claims.ts";

/** A stored object that names hostnames. */
export interface Holder {
  kind: HostKind;
  namespace: string;
  hostnames: string[];
  /** Has only the metadata and listeners that decide ownership and sharing. */
  object: KubeObject;
}

interface Claimant {
  kind: HostKind;
  namespace: string;
  /** The labels of the namespace. */
  labels: Record<string, string>;
}

const hostnameLengthMax = 253;

export function holderOf(kind: HostKind, object: KubeObject): Holder {
  const { namespace = "", name = "", creationTimestamp = null, annotations = {} } = object.metadata;
  const sharing = Object.entries(annotations).filter(([key]) => key.startsWith("trivet.dev/share-"));
  return {
    kind,
    namespace,
    hostnames: [...hostClaimsOf(kind, object).keys()].filter((each) => !isUnbounded(each)),
    object: {
      metadata: { name, creationTimestamp, annotations: Object.fromEntries(sharing) },
      spec: { listeners: listenersOf(object) },
    },
  };
}

/** Nobody can own "*" or a wildcard for a top-level domain, which also cover the future hosts of other namespaces. */
export function isUnbounded(hostname: string): boolean {
  return /^\*(\.[^.]*)?$/.test(hostname);
}

export class HostOwners {
  /** The oldest object comes first. */
  readonly #holders = new Map<string, Holder[]>();
  readonly #owned = new Map<string, Holder[]>();
  readonly #seniority: ReadonlyMap<string, readonly string[]>;

  constructor(holders: readonly Holder[], seniority: ReadonlyMap<string, readonly string[]>) {
    this.#seniority = seniority;
    const createdAt = ({ object }: Holder): string => object.metadata.creationTimestamp ?? "";
    const oldestFirst = holders.toSorted(
      (a, b) => Number(createdAt(a) > createdAt(b)) - Number(createdAt(a) < createdAt(b)),
    );
    for (const holder of oldestFirst)
      for (const hostname of holder.hostnames) this.#holders.getOrInsert(hostname, []).push(holder);
  }

  /** Returns the namespaces whose requests the claims would take without their consent, each with one hostname. */
  conflicts(claimant: Claimant, hostnames: readonly string[]): Map<string, string> {
    const conflicts = new Map<string, string>();
    const requireConsent = (held: string, claimed: string): void => {
      const owned = this.#ownerObjects(held);
      const owner = owned[0]!.namespace;
      if (owner !== claimant.namespace && !owned.some((each) => shares(each, held, claimed, claimant)))
        conflicts.getOrInsert(owner, held);
    };
    for (const hostname of hostnames) {
      const held = [hostname, ...wildcardsOver(hostname)].find((name) =>
        this.#holders.get(name)?.some(({ kind }) => covers(kind, name, hostname)),
      );
      if (held !== undefined) requireConsent(held, hostname);
    }
    // A wildcard receives the requests that match no path of the hosts below it.
    const wildcards = new Set(hostnames.filter((each) => each.startsWith("*")));
    for (const held of wildcards.size > 0 ? this.#holders.keys() : [])
      for (const wildcard of wildcardsOver(held).filter((each) => wildcards.has(each))) {
        const isOwn = this.#ownerObjects(wildcard).some(
          ({ kind, namespace }) => namespace === claimant.namespace && covers(kind, wildcard, held),
        );
        if (!isOwn && covers(claimant.kind, wildcard, held)) requireConsent(held, held);
      }
    return conflicts;
  }

  #ownerObjects(hostname: string): Holder[] {
    return this.#owned.getOrInsertComputed(hostname, () => this.#findOwnerObjects(hostname));
  }

  /**
   * Returns the owner's objects for the hostname. The record decides, because an old object can be edited. In the
   * record, a Gateway's namespace stands for the routes that have brought the hostname to it.
   */
  #findOwnerObjects(hostname: string): Holder[] {
    const holders = this.#holders.get(hostname) ?? [];
    const byNamespace = Map.groupBy(holders, ({ namespace }) => namespace);
    const ofRoutes = this.#seniority.get(routeSubjectOf(hostname))?.find((each) => byNamespace.has(each));
    const namesItself = (namespace: string): boolean =>
      byNamespace.get(namespace)?.some(({ kind }) => kind === "Ingress" || kind === "Gateway") === true;
    const recorded = (this.#seniority.get(hostname) ?? []).flatMap((each) =>
      namesItself(each) ? each : (ofRoutes ?? []),
    );
    return byNamespace.get(recorded[0] ?? holders[0]?.namespace ?? "") ?? [];
  }
}

/** `held` is the holder's hostname, which equals or covers the `claimed` one. */
function shares({ object }: Holder, held: string, claimed: string, { namespace, labels }: Claimant): boolean {
  if (sharesHostsWith(object, namespace)) return true;
  if (held !== claimed && object.metadata.annotations?.[shareWildcardAnnotation] === "true") return true;
  return listenersOf(object).some(({ hostname, allowedRoutes }) => {
    const allowed = isObject(allowedRoutes) && allowedRoutes["namespaces"];
    if (hostname !== held || !isObject(allowed)) return false;
    // A listener for everybody shares the names below its wildcard, so no namespace may take all of them.
    if (allowed["from"] === "All") return held !== claimed || !held.startsWith("*");
    const selects = (): boolean =>
      matchesLabelSelector(allowed["selector"] as LabelSelector | undefined, labels);
    return allowed["from"] === "Selector" && succeeds(selects) && selects();
  });
}

/** Returns the wildcards that cover a hostname, the most specific first. */
function wildcardsOver(hostname: string): string[] {
  if (hostname.length > hostnameLengthMax) return [];
  const dots = [...hostname.matchAll(/(?<!^\*)\./g)];
  return dots.map(({ index }) => `*${hostname.slice(index)}`);
}

/** `outer` is `inner`, or a wildcard over it. The wildcard of an Ingress matches only one label. */
function covers(kind: HostKind, outer: string, inner: string): boolean {
  return kind !== "Ingress" || outer.split(".").length === inner.split(".").length;
}
