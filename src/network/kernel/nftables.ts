/**
 * Reads nftables metadata for IP and bridges over netlink, without starting a process. This is enough to detect which
 * table has changed. Never writes. The constants are from linux/netfilter/nf_tables.h.
 */
import { netlinkRequest, attribute, attributesOf } from "./netlink.ts";
import type { NetlinkMessage, Request } from "./netlink.ts";
import { KernelSocket } from "./socket.ts";

export interface Table {
  /** Family and name, such as `inet filter`. */
  table: string;
  /** A recreated table gets a new handle. */
  handle: bigint;
  /** True if only the process that created the table may change it. */
  isOwned: boolean;
}

export interface FilterChain {
  table: string;
  name: string;
  hook: "input" | "forward" | "output";
  dropsByDefault: boolean;
}

const get = { table: 0xa01, chain: 0xa04, rule: 0xa07, generation: 0xa10 };
const tableAttr = { name: 1, flags: 2, handle: 4 };
const chainAttr = { table: 1, name: 3, hook: 4, policy: 5, type: 7 };
const ruleAttr = { table: 1, chain: 2, handle: 3 };
const hookAttr = { number: 1 };
const generationAttr = { id: 1 };
const ownerFlag = 0x2;
const families = new Map([
  [1, "inet"],
  [2, "ip"],
  [7, "bridge"],
  [10, "ip6"],
]);
const hooks = [undefined, "input", "forward", "output"] as const;

/** The socket stays open, because closing it makes the kernel wait for nftables transactions. */
let socket: KernelSocket | undefined;

/** Returns the ruleset generation, which every transaction of any process increments. */
export function generation(): number {
  return query({ type: get.generation })[0]!.attributes.get(generationAttr.id)!.readUInt32BE();
}

export function listTables(): Table[] {
  return dump({ type: get.table }).map(({ family, attributes }) => ({
    table: `${families.get(family)} ${readCString(attributes.get(tableAttr.name)!)}`,
    handle: attributes.get(tableAttr.handle)!.readBigUInt64BE(),
    isOwned: (attributes.get(tableAttr.flags)!.readUInt32BE() & ownerFlag) !== 0,
  }));
}

/** Lists the base chains of type `filter`. */
export function listFilterChains(): FilterChain[] {
  return dump({ type: get.chain }).flatMap(({ family, attributes }) => {
    const hookBytes = attributes.get(chainAttr.hook);
    const hook = hookBytes && hooks[attributesOf(hookBytes).get(hookAttr.number)!.readUInt32BE()];
    if (hook === undefined || readCString(attributes.get(chainAttr.type)!) !== "filter") return [];
    return {
      table: `${families.get(family)} ${readCString(attributes.get(chainAttr.table)!)}`,
      name: readCString(attributes.get(chainAttr.name)!),
      hook,
      dropsByDefault: attributes.get(chainAttr.policy)!.readUInt32BE() === 0,
    };
  });
}

/** Returns the rule handles of a table, or of one of its chains. A table never reuses a handle. */
export function ruleHandles(table: string, chain?: string): bigint[] {
  const [family, name] = table.split(" ");
  const attributes = [attribute(ruleAttr.table, Buffer.from(`${name}\0`))];
  if (chain !== undefined) attributes.push(attribute(ruleAttr.chain, Buffer.from(`${chain}\0`)));
  const number = families.keys().find((each) => families.get(each) === family)!;
  return dump({ type: get.rule, family: number, attributes }).map((rule) =>
    rule.attributes.get(ruleAttr.handle)!.readBigUInt64BE(),
  );
}

/** Returns the table's handle, or undefined if the table is missing or `chain` is empty. */
export function populatedTableHandle(table: string, chain: string): bigint | undefined {
  if (ruleHandles(table, chain).length === 0) return undefined;
  return listTables().find((each) => each.table === table)?.handle;
}

function dump(request: Request): NetlinkMessage[] {
  return query({ ...request, dump: true }).filter(({ family }) => families.has(family));
}

function query(request: Request): NetlinkMessage[] {
  socket ??= new KernelSocket("netfilter");
  return [...netlinkRequest(socket, request)];
}

function readCString(value: Buffer): string {
  return value.toString("utf8", 0, value.length - 1);
}
