/**
 * Tracks which namespace owns each hostname, so that tenants cannot hijack each other's traffic. A hostname belongs to
 * the namespace that first claimed it, by using it in an Ingress or Gateway. Admission decides whether
 * other namespaces may add paths. They can neither replace the owner's paths nor configure TLS.
 *
 * Each plan (one computation of the routing table) passes the order of claims to the next; see
 * `control/seniority-record.ts`. An old object can be edited, so its age only orders claims that first appear in the
 * same plan.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { sharesHostsWith, shareWildcardAnnotation } from "#kube/contracts/host-claims.ts";
import { anyHostname, coveringHostnames } from "./patterns.ts";
import { keyOf, namespaceOf, oldestFirst, Problem } from "./view.ts";

/**
 * The holders (namespaces) of each subject, in the order of their claims. A subject is a hostname or, if it contains
 * "/", something else that namespaces compete for. Neither subjects nor holders contain white space.
 */
export type Seniority = ReadonlyMap<string, readonly string[]>;

interface Claimant {
  holder: string;
  object: KubeObject;
  /** The object uses the hostname only as an alias or for a certificate, and yields to a rule from the same plan. */
  isWeak: boolean;
}

export class HostnameOwners {
  readonly #recorded: Seniority;
  readonly #claims = new Map<string, Claimant[]>();
  readonly #orders = new Map<string, readonly string[]>();
  readonly #reservations = new Map<string, KubeObject[]>();
  readonly #disputed = new Set<string>();

  constructor(recorded: Seniority) {
    this.#recorded = recorded;
  }

  get hostnames(): Iterable<string> {
    return this.#claims.keys().filter((subject) => !subject.includes("/"));
  }

  claim(subject: string, object: KubeObject, { isWeak = false, holder = namespaceOf(object) } = {}): void {
    if (subject === anyHostname || this.reservationConflict(object, subject)) return;
    const claimant = { holder, object, isWeak };
    const claimants = this.#claims.getOrInsert(subject, [claimant]);
    const index = claimants.findIndex((each) => each.holder === holder);
    if (index < 0) claimants.push(claimant);
    else if (claimants[index] !== claimant && strongestFirst(claimant, claimants[index]!) < 0)
      claimants[index] = claimant;
    if (this.#orders.size > 0) this.#orders.delete(subject);
  }

  /** Renews a recorded claim, but never creates a claim. */
  retain(subject: string, object: KubeObject): void {
    if (this.#recorded.get(subject)?.includes(namespaceOf(object))) this.claim(subject, object);
  }

  /**
   * Reserves the unclaimed names below a wildcard for the wildcard's owner. Call this before any claim. A wildcard for
   * a top-level domain, such as "*.org", reserves nothing.
   */
  reserve(wildcard: string, object: KubeObject): void {
    if (this.#recorded.get(wildcard)?.[0] === namespaceOf(object) && wildcard.split(".").length > 2)
      this.#reservations.getOrInsert(wildcard, []).push(object);
  }

  reservationConflict(object: KubeObject, hostname: string): Problem | undefined {
    if (this.#reservations.size === 0 || this.#recorded.has(hostname) || hostname.includes("/"))
      return undefined;
    const reserving = this.#reservations.get(hostname.replace(/^[^.]+/, "*")) ?? [];
    const [owner] = reserving;
    if (owner === undefined || namespaceOf(owner) === namespaceOf(object)) return undefined;
    if (reserving.some((each) => sharesHostsWith(each, namespaceOf(object)))) return undefined;
    this.#disputed.add(hostname);
    const message = `${hostname} is reserved by the wildcard of Ingress ${keyOf(owner)}`;
    return new Problem(
      "HostnameConflict",
      `${message}, which can share it with ${shareWildcardAnnotation}=true`,
    );
  }

  /** Recorded holders count even if they have not claimed the subject in this plan yet. */
  holdersOf(subject: string): readonly string[] {
    const claimants = this.#claims.get(subject);
    const recorded = this.#recorded.get(subject) ?? [];
    if (!claimants || (claimants.length === 1 && claimants[0]!.holder === recorded[0])) return recorded;
    return this.#orders.getOrInsertComputed(subject, () => [
      ...new Set([...recorded, ...claimants.toSorted(strongestFirst).map(({ holder }) => holder)]),
    ]);
  }

  /**
   * Returns a negative number if the namespace of `a` claimed the subject first. A namespace without a claim comes
   * last.
   */
  compare(subject: string, a: KubeObject, b: KubeObject): number {
    if (namespaceOf(a) === namespaceOf(b)) return 0;
    const holders = this.holdersOf(subject);
    const rankOf = (object: KubeObject): number =>
      holders.indexOf(namespaceOf(object)) + 1 || holders.length + 1;
    return rankOf(a) - rankOf(b);
  }

  isOwner(object: KubeObject, subject: string): boolean {
    return this.holdersOf(subject)[0] === namespaceOf(object);
  }

  tlsConflict(object: KubeObject, hostname: string): Problem | undefined {
    const [holder] = this.holdersOf(hostname);
    if (holder === undefined) return this.reservationConflict(object, hostname);
    if (holder === namespaceOf(object)) return undefined;
    this.#disputed.add(hostname);
    const owner = this.#claims.get(hostname)?.find((each) => each.holder === holder)?.object;
    const name =
      owner && oldestFirst(owner, object) < 0
        ? `the older ${owner.kind} ${keyOf(owner)}`
        : `namespace ${holder}, which claimed the hostname first`;
    return new Problem("HostnameConflict", `TLS for ${hostname} is controlled by ${name}`);
  }

  /**
   * Returns, for each hostname, the covering wildcards that other namespaces claimed later. Call this after all claims.
   * The result is recorded for the next plan.
   */
  laterWildcards(): Map<string, string[]> {
    const later = new Map<string, string[]>();
    const hostnames = [...this.hostnames];
    const wildcards = new Set(hostnames.filter((each) => each.startsWith("*")));
    for (const hostname of wildcards.size > 0 ? hostnames : []) {
      const owner = this.#claims
        .get(hostname)!
        .find(({ holder }) => holder === this.#recorded.get(hostname)?.[0]);
      if (owner === undefined) continue;
      for (const wildcard of coveringHostnames(hostname).filter((each) => wildcards.has(each))) {
        const [holder] = this.holdersOf(wildcard);
        const subject = `${hostname}/before/${wildcard}`;
        const isLater = this.#recorded.has(subject) || !this.#recorded.get(wildcard)?.includes(holder!);
        if (holder === owner.holder || !isLater) continue;
        this.claim(subject, owner.object);
        later.getOrInsert(hostname, []).push(wildcard);
      }
    }
    return later;
  }

  /**
   * Returns the seniority for the next plan. `isOutdated` is true if this plan may have rejected something in favor of
   * a holder that no longer claims the subject.
   */
  finalize(): { seniority: Seniority; isOutdated: boolean } {
    if (this.#isUnchanged()) return { seniority: this.#recorded, isOutdated: false };
    const seniority = new Map<string, readonly string[]>();
    let isOutdated = this.#disputed
      .values()
      .some((each) => this.#claims.has(each) !== this.#recorded.has(each));
    for (const [subject, claimants] of this.#claims) {
      const holders = this.holdersOf(subject);
      const hasStaleHolder = holders.length > claimants.length;
      isOutdated ||= hasStaleHolder;
      seniority.set(
        subject,
        hasStaleHolder ? holders.filter((each) => claimants.some(({ holder }) => holder === each)) : holders,
      );
    }
    return { seniority, isOutdated };
  }

  #isUnchanged(): boolean {
    for (const [subject, claimants] of this.#claims) {
      const recorded = this.#recorded.get(subject);
      if (
        recorded?.length !== claimants.length ||
        !claimants.every(({ holder }) => recorded.includes(holder))
      )
        return false;
    }
    return this.#claims.size === this.#recorded.size;
  }
}

function strongestFirst(a: Claimant, b: Claimant): number {
  return Number(a.isWeak) - Number(b.isWeak) || oldestFirst(a.object, b.object);
}
