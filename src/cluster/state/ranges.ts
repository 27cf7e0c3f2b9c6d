/** Chooses the pod and Service CIDRs of a new cluster, and checks the IP family of node addresses. */
import { StatusError } from "#lib/base/errors.ts";
import { type IpFamily, splitCidrs, familiesIn, familyOf } from "#kube/kinds/ip-families.ts";
import { cidrContains, parseCidr } from "#kube/kinds/ip.ts";
import { defaultSettings } from "./defaults.ts";
import type { ClusterSettings } from "./identity.ts";
import type { ClusterRange } from "./range-overlaps.ts";

export type Ranges = Pick<ClusterSettings, "clusterCidr" | "serviceCidr">;

export interface RangeOptions {
  "ip-families"?: readonly IpFamily[] | undefined;
  "cluster-cidr"?: string | undefined;
  "service-cidr"?: string | undefined;
}

const defaults: Record<IpFamily, Ranges> = {
  IPv4: defaultSettings,
  IPv6: { clusterCidr: "fd10:42::/56", serviceCidr: "fd10:43::/112" },
};
const keys = { pod: "clusterCidr", Service: "serviceCidr" } as const;

/** Rates a range by its conflicts with the host's network. A free range has the rating 0. */
export type RangeRating = (range: Pick<ClusterRange, "cidr" | "purpose">) => number;

/**
 * Takes the IP families from the options, or else from the first node's address. For a range that the options do not
 * name, it takes the first candidate with the lowest rating. Throws if the options conflict.
 */
export function chooseRanges(options: RangeOptions, address: string, rate: RangeRating = () => 0): Ranges {
  const { "cluster-cidr": pods, "service-cidr": services } = options;
  const specified = Object.entries({
    "ip-families": options["ip-families"],
    "cluster-cidr": pods === undefined ? undefined : familiesIn(pods),
    "service-cidr": services === undefined ? undefined : familiesIn(services),
  }).flatMap(([key, families]) => (families === undefined ? [] : { key, families }));
  const families = specified[0]?.families ?? [familyOf(address)];
  if (specified.some((each) => each.families.join() !== families.join())) {
    const descriptions = specified.map((each) => `${each.key} has ${each.families.join(",")}`);
    throw new Error(`${descriptions.join(", ")}: they need the same IP families in the same order`);
  }
  const choose = (purpose: ClusterRange["purpose"], taken = ""): string =>
    families
      .map((family) => {
        const available = candidates(family, purpose).filter(
          (cidr) => !splitCidrs(taken).some((each) => overlaps(cidr, each)),
        );
        return bestOf(available, (cidr) => rate({ cidr, purpose })) ?? defaults[family][keys[purpose]];
      })
      .join();
  const clusterCidr = pods ?? choose("pod", services);
  const ranges = { clusterCidr, serviceCidr: services ?? choose("Service", clusterCidr) };
  for (const [index, block] of splitCidrs(ranges.clusterCidr).entries()) {
    const other = splitCidrs(ranges.serviceCidr)[index]!;
    if (overlaps(block, other)) throw new Error(`cluster-cidr ${block} and service-cidr ${other} overlap`);
  }
  return ranges;
}

/**
 * Throws Invalid unless the address is in the primary IP family. As upstream, nodes must use that family, because the
 * API servers are the endpoints of a Service in it. The tunnel also supports only one family.
 */
export function requirePrimaryFamily(address: string, { serviceCidr }: Pick<Ranges, "serviceCidr">): void {
  const [primary] = familiesIn(serviceCidr);
  if (familyOf(address) !== primary)
    throw new StatusError(
      "Invalid",
      `the nodes of this cluster communicate over ${primary}, but this node's address is ${address}: set --address to an ${primary} address of this machine`,
    );
}

/** Returns the node with whichever of its addresses is in the primary family. Throws Invalid if neither is. */
export function inPrimaryFamily<Node extends { address: string; otherAddress?: string | undefined }>(
  node: Node,
  ranges: Pick<Ranges, "serviceCidr">,
): Node {
  const isPrimary = familyOf(node.address) === familiesIn(ranges.serviceCidr)[0];
  const address = isPrimary ? node.address : (node.otherAddress ?? node.address);
  requirePrimaryFamily(address, ranges);
  return { ...node, address };
}

/**
 * Begins with the default. The alternatives avoid the defaults of other software, such as Docker's first networks, AWS'
 * VPC and Tailscale. The last IPv4 ones are reserved for benchmarks (RFC 2544), for hosts that route all private ranges.
 */
function candidates(family: IpFamily, purpose: ClusterRange["purpose"]): string[] {
  const first = defaults[family][keys[purpose]];
  const series = (length: number, format: (index: number) => string): string[] =>
    Array.from({ length }, (_, index) => format(index));
  if (family === "IPv6") return series(240, (index) => first.replace("10", (0x10 + index).toString(16)));
  return [
    first,
    ...series(12, (index) => `10.${52 + index}.0.0/16`),
    ...series(40, (index) => `10.${160 + index}.0.0/16`),
    ...series(11, (index) => `172.${30 - index}.0.0/16`),
    "198.18.0.0/16",
    "198.19.0.0/17",
  ];
}

function bestOf(cidrs: readonly string[], rate: (cidr: string) => number): string | undefined {
  let best: { cidr: string; rating: number } | undefined;
  for (const cidr of cidrs) {
    const rating = rate(cidr);
    if (rating === 0) return cidr;
    if (best === undefined || rating < best.rating) best = { cidr, rating };
  }
  return best?.cidr;
}

function overlaps(a: string, b: string): boolean {
  const [left, right] = [parseCidr(a), parseCidr(b)];
  return (
    left !== undefined && right !== undefined && (cidrContains(left, right) || cidrContains(right, left))
  );
}
