/** Tells whether an IPv4 address lies in one of many CIDRs, with one lookup for each prefix length among them. Pure. */

export function addressMatcher(cidrs: readonly string[]): (ip: string) => boolean {
  const prefixesByLength = new Map<number, Set<number>>();
  for (const cidr of cidrs) {
    const [ip, suffix] = cidr.split("/") as [string, string];
    const length = Number(suffix);
    prefixesByLength.set(
      length,
      (prefixesByLength.get(length) ?? new Set<number>()).add(prefixOf(ip, length)),
    );
  }
  const groups = [...prefixesByLength];
  return (ip) => groups.some(([length, prefixes]) => prefixes.has(prefixOf(ip, length)));
}

function prefixOf(ip: string, length: number): number {
  return Math.floor(
    ip.split(".").reduce((value, byte) => value * 256 + Number(byte), 0) / 2 ** (32 - length),
  );
}
