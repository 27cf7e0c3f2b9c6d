/** Finds the pods that NetworkPolicies refer to, without reading the other pods of the cluster. Pure. */
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { type IpFamily, filterByFamily } from "#kube/kinds/ip-families.ts";
import type { Pod } from "#network/state/objects.ts";

export type AddressedPod = Pod & { ip: string };

/** The pods of the other nodes. */
export interface RemotePods {
  namespaces: readonly string[];
  /** Returns the pods of a namespace, or those with a key of `labelKeysOf`. The result can have further pods. */
  list(namespace: string, labelKey?: string): readonly Pod[];
  /** Returns false for the further pods. */
  includes(pod: Pod): boolean;
}

/** Further labels of a selector seldom narrow the search, and each costs a lookup in every selected namespace. */
const comparedLabelsMax = 4;

/** An informer index function. */
export function labelKeysOf({ metadata }: Pod): string[] {
  return keysOf(metadata.namespace, metadata.labels);
}

/** Serves one compilation, and caches its results. */
export class PodView {
  readonly namespaces: string[];
  readonly #family: IpFamily;
  readonly #listed: Map<string, Pod[]>;
  readonly #remote: RemotePods | undefined;
  readonly #lookups = new Map<string, { pods: readonly Pod[]; addressed?: AddressedPod[] }>();

  /** `listed` has at least this node's pods. */
  constructor(family: IpFamily, listed: readonly Pod[], remote?: RemotePods) {
    this.#family = family;
    this.#listed = Map.groupBy(listed, ({ metadata }) => metadata.namespace);
    this.#remote = remote;
    this.namespaces = [...new Set([...this.#listed.keys(), ...(remote?.namespaces ?? [])])];
  }

  onNode(namespace: string, nodeName: string): AddressedPod[] {
    return this.#addressed(this.#listed.get(namespace) ?? []).filter(
      ({ spec }) => spec?.nodeName === nodeName,
    );
  }

  /** Returns pods that have their own address. Those with all of these labels are among them. */
  candidates(namespace: string, labels?: Readonly<Record<string, string>>): AddressedPod[] {
    const lookups = keysOf(namespace, labels)
      .slice(0, comparedLabelsMax)
      .map((key) => this.#lookUp(namespace, key));
    const best = lookups.sort((a, b) => a.pods.length - b.pods.length)[0] ?? this.#lookUp(namespace);
    return (best.addressed ??= this.#addressed(this.#withListed(namespace, best.pods)));
  }

  /** Includes the pods without an address. */
  all(namespace: string): Pod[] {
    return this.#withListed(namespace, this.#lookUp(namespace).pods);
  }

  hasAddressedPod(namespace: string): boolean {
    const hasAddress = (pod: Pod) => this.#addressed([pod]).length > 0;
    return this.#listed.get(namespace)?.some(hasAddress) || this.#lookUp(namespace).pods.some(hasAddress);
  }

  #lookUp(namespace: string, labelKey?: string) {
    const pods =
      this.#lookups.get(labelKey ?? namespace)?.pods ?? this.#remote?.list(namespace, labelKey) ?? [];
    // Selectors can name any number of labels that no pod has, so those share one entry.
    return this.#lookups.getOrInsert(pods.length === 0 ? `${namespace} ` : (labelKey ?? namespace), { pods });
  }

  #withListed(namespace: string, remote: readonly Pod[]): Pod[] {
    return [...remote.filter((pod) => this.#remote!.includes(pod)), ...(this.#listed.get(namespace) ?? [])];
  }

  /** Skips finished pods, whose address may have been reused, and host-network pods, which have the node's address. */
  #addressed(pods: readonly Pod[]): AddressedPod[] {
    return pods.flatMap((pod) => {
      const { spec, status } = pod;
      if (status?.phase === "Succeeded" || status?.phase === "Failed" || spec?.hostNetwork) return [];
      const addresses = [...(status?.podIPs ?? []), { ip: status?.podIP }].flatMap(({ ip }) => ip || []);
      const [ip] = filterByFamily(this.#family, addresses.map(canonicalAddress));
      return ip === undefined ? [] : { ...pod, ip };
    });
  }
}

function keysOf(namespace: string, labels: Readonly<Record<string, string>> | undefined): string[] {
  return Object.entries(labels ?? {}).map(([key, value]) => `${namespace} ${key}=${value}`);
}
