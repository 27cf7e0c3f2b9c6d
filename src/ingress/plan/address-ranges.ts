/**
 * Converts the IP addresses and CIDRs of an Ingress's allow and deny lists to the ranges that the ingress proxy
 * compares client addresses with.
 */
import { overlapOf, rangeOf } from "#kube/kinds/ip-ranges.ts";
import type { IpRange } from "#kube/kinds/ip-ranges.ts";
import { parseCidr, parseIp, addressBitLength } from "#kube/kinds/ip.ts";
import type { AddressRange } from "./model.ts";

export interface AccessRule {
  admits: boolean;
  range: IpRange;
}

export const allAddresses = ["0.0.0.0/0", "::/0"].map((each) => parseRange(each)!);

export function parseRange(text: string): IpRange | undefined {
  const ip = parseIp(text);
  const cidr = ip ? { ...ip, bits: addressBitLength(ip) } : parseCidr(text);
  return cidr && rangeOf(cidr);
}

export function hexRangeOf({ family, first, last }: IpRange): AddressRange {
  const digits = (value: bigint): string => value.toString(16).padStart(family === 4 ? 8 : 32, "0");
  return [digits(first), digits(last)];
}

/**
 * Returns the ranges that the rules deny. As in nginx, the first matching rule wins, and an address that matches no
 * rule is allowed. The running time is quadratic in the number of rules.
 */
export function deniedRanges(rules: readonly AccessRule[]): AddressRange[] {
  const denied: IpRange[] = [];
  let undecided = allAddresses;
  for (const { admits, range } of rules)
    undecided = undecided.flatMap((each) => {
      const decided = overlapOf(each, range);
      if (!decided) return each;
      if (!admits) denied.push(decided);
      const remainder = [
        { ...each, last: decided.first - 1n },
        { ...each, first: decided.last + 1n },
      ];
      return remainder.filter(({ first, last }) => first <= last);
    });
  return denied.map(hexRangeOf);
}
