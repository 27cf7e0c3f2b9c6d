/**
 * Cheap looks at what nftables holds for IP, without a process: enough to tell whether something has changed, and
 * where. Never writes. The numbers are those of linux/netfilter/nf_tables.h.
 */
import { ask, attribute, attributesOf } from "./netlink.ts";
import type { Answer, Request } from "./netlink.ts";
import { KernelSocket } from "./socket.ts";

export interface Table {
  /** Family and name, such as `inet filter`. */
  table: string;
  /** A table that is made again gets another. */
  handle: bigint;
  /** Only the process that made it may change it. */
  isOwned: boolean;
}

export interface FilterChain {
  table: string;
  name: string;
  hook: "input" | "forward" | "output";
  dropsByDefault: boolean;
}

const get = { table: 0xa01, chain: 0xa04, rule: 0xa07, generation: 0xa10 };
const ofTable = { name: 1, flags: 2, handle: 4 };
const ofChain = { table: 1, name: 3, hook: 4, policy: 5, type: 7 };
const ofRule = { table: 1, chain: 2, handle: 3 };
const ofHook = { number: 1 };
const ofGeneration = { id: 1 };
const ownerFlag = 0x2;
const families = new Map([
  [1, "inet"],
  [2, "ip"],
  [10, "ip6"],
]);
const hooks = [undefined, "input", "forward", "output"] as const;

/** Kept open: closing one makes the kernel wait for nftables' transactions. */
let socket: KernelSocket | undefined;

/** Grows with every transaction, whoever makes it. */
export function generation(): number {
  return answers({ type: get.generation })[0]!.attributes.get(ofGeneration.id)!.readUInt32BE();
}

export function listTables(): Table[] {
  return dump({ type: get.table }).map(({ family, attributes }) => ({
    table: `${families.get(family)} ${text(attributes.get(ofTable.name)!)}`,
    handle: attributes.get(ofTable.handle)!.readBigUInt64BE(),
    isOwned: (attributes.get(ofTable.flags)!.readUInt32BE() & ownerFlag) !== 0,
  }));
}

/** The base chains where a firewall decides. */
export function listFilterChains(): FilterChain[] {
  return dump({ type: get.chain }).flatMap(({ family, attributes }) => {
    const hooked = attributes.get(ofChain.hook);
    const hook = hooked && hooks[attributesOf(hooked).get(ofHook.number)!.readUInt32BE()];
    if (hook === undefined || text(attributes.get(ofChain.type)!) !== "filter") return [];
    return {
      table: `${families.get(family)} ${text(attributes.get(ofChain.table)!)}`,
      name: text(attributes.get(ofChain.name)!),
      hook,
      dropsByDefault: attributes.get(ofChain.policy)!.readUInt32BE() === 0,
    };
  });
}

/** Of the rules of a table, or of one of its chains. A table never gives a handle twice. */
export function ruleHandles(table: string, chain?: string): bigint[] {
  const [family, name] = table.split(" ");
  const attributes = [attribute(ofRule.table, Buffer.from(`${name}\0`))];
  if (chain !== undefined) attributes.push(attribute(ofRule.chain, Buffer.from(`${chain}\0`)));
  const number = families.keys().find((each) => families.get(each) === family)!;
  return dump({ type: get.rule, family: number, attributes }).map((rule) =>
    rule.attributes.get(ofRule.handle)!.readBigUInt64BE(),
  );
}

/** The table's handle, unless it is gone or this chain of it was emptied. */
export function filledTableHandle(table: string, chain: string): bigint | undefined {
  if (ruleHandles(table, chain).length === 0) return undefined;
  return listTables().find((each) => each.table === table)?.handle;
}

function dump(request: Request): Answer[] {
  return answers({ ...request, dump: true }).filter(({ family }) => families.has(family));
}

function answers(request: Request): Answer[] {
  socket ??= new KernelSocket("netfilter");
  return [...ask(socket, request)];
}

function text(value: Buffer): string {
  return value.toString("utf8", 0, value.length - 1);
}
