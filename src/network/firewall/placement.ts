/**
 * Where the openings belong in a table of someone else: in a chain of their own, reached behind what the administrator
 * has forbidden by name (an address, a port, a device), which so keeps its force, and before whatever refuses all the
 * rest. A chain that lets the rest pass is left alone. Pure, and the same for iptables and nftables.
 */
import { crc32 } from "node:zlib";

export interface ForeignRule {
  /** It means no packets in particular: it has at most conditions such as a protocol, a rate or the state new. */
  isGeneral: boolean;
  verdict: "refuse" | "return" | "other";
  /** The chains that it leads to. */
  targets: string[];
  comment: string | undefined;
}

export type ForeignChains = ReadonlyMap<string, readonly ForeignRule[]>;

export interface Wish {
  /** The base chain. */
  chain: string;
  dropsByDefault: boolean;
  ownChain: string;
  /** What `ownChain` is to hold; undefined takes it away. */
  rules: readonly string[] | undefined;
}

export interface Edit {
  /** Indexes of the jumps to the own chain, which go; the last one first. */
  remove: number[];
  /** The new jump, with its index once those are gone, and what it leads to. Without one the own chain goes too. */
  add?: { index: number; comment: string; rules: readonly string[] };
}

/** Undefined if all is as it should be. */
export function planEdit(
  chains: ForeignChains,
  { chain, dropsByDefault, ownChain, rules }: Wish,
): Edit | undefined {
  const all = chains.get(chain) ?? [];
  const remove = all.flatMap((rule, index) => (rule.targets.includes(ownChain) ? [index] : [])).reverse();
  const theirs = all.filter((rule) => !rule.targets.includes(ownChain));
  const end = theirs.findIndex((rule) => refusesAll(rule, chains));
  if (rules === undefined || (end < 0 && !dropsByDefault))
    return chains.has(ownChain) ? { remove } : undefined;

  const latest = end < 0 ? theirs.length : end;
  // As early as may be: the rules in between log packets as blocked.
  const earliest = theirs.slice(0, latest).findLastIndex((rule) => refusesSome(rule, chains)) + 1;
  // Tools print rules otherwise than they were written, so a checksum tells which ones these are.
  const comment = `trivet-${crc32(rules.join("\n")).toString(16)}`;
  const at = remove.length === 1 ? remove[0]! : -1;
  const stands =
    at >= earliest &&
    at <= latest &&
    all[at]!.comment === comment &&
    chains.get(ownChain)?.length === rules.length;
  return stands ? undefined : { remove, add: { index: earliest, comment, rules } };
}

/** The kernel allows no circle of chains, so this ends. */
function refusesSome({ verdict, targets }: ForeignRule, chains: ForeignChains): boolean {
  return (
    verdict === "refuse" ||
    targets.some((name) => chains.get(name)?.some((rule) => refusesSome(rule, chains)))
  );
}

function refusesAll({ isGeneral, verdict, targets }: ForeignRule, chains: ForeignChains): boolean {
  if (!isGeneral) return false;
  if (verdict === "refuse") return true;
  return targets.some((name) => {
    // A chain that sends some packets back before it refuses is a check of its own, not the firewall's end.
    const deciding = chains.get(name)?.find((rule) => rule.verdict === "return" || refusesAll(rule, chains));
    return deciding !== undefined && deciding.verdict !== "return";
  });
}
