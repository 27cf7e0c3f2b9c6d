/**
 * Represents an nftables table as a value, with collections (sets and maps) and chains. Rendering and diffing are pure,
 * so a change of one endpoint becomes a transaction of a few lines, and tests can compare any two states. Nothing here
 * is specific to Services.
 */
import { assert } from "#lib/base/assert.ts";

/** A set or a map. The elements of a set have empty values; those of a dynamic set live in the kernel only. */
export interface Collection {
  type: "set" | "map";
  /** The body of the declaration, such as `type ipv4_addr . inet_service : verdict;`. */
  declaration: string;
  elements: Map<string, string>;
}

export interface Chain {
  /** The declaration of a base chain, such as `type nat hook output priority -100; policy accept;`. */
  hook?: string;
  /** In `RulesetParts`, the chain gets the rules of all parts that define it. Their order must not matter. */
  isCollective?: true;
  rules: string[];
}

export interface Ruleset {
  /** Family and name, such as `ip trivet`. */
  table: string;
  collections: Map<string, Collection>;
  chains: Map<string, Chain>;
}

/** Marks packets for masquerading, and is cleared in postrouting. kube-proxy uses the same bit. */
export const masqueradeMark = "0x4000";

export function isOwnTable(table: string): boolean {
  return /^\w+ trivet-/.test(table);
}

export function emptyRuleset(table: string): Ruleset {
  return { table, collections: new Map(), chains: new Map() };
}

export function baseChain(type: "nat" | "filter", hook: string, priority: number, rules: string[]): Chain {
  return { hook: `type ${type} hook ${hook} priority ${priority}; policy accept;`, rules };
}

/** Renders the whole table as one transaction for `nft -f`, which replaces its previous contents. */
export function renderRuleset(ruleset: Ruleset): string {
  const { table } = ruleset;
  return [
    `add table ${table}`,
    `delete table ${table}`,
    `add table ${table}`,
    ...changes(emptyRuleset(table), ruleset),
    "",
  ].join("\n");
}

/** Renders the transaction from one ruleset to the next, or an empty string if they are equal. */
export function renderChange(from: Ruleset, to: Ruleset): string {
  assert(from.table === to.table, "both rulesets must be for the same table");
  const lines = changes(from, to);
  return lines.length === 0 ? "" : `${lines.join("\n")}\n`;
}

/**
 * The commands are ordered so that objects are created before they are referenced, and deleted after their references.
 */
function changes(from: Ruleset, to: Ruleset): string[] {
  const removedChains = [...from.chains.keys()].filter((name) => !to.chains.has(name));
  const removedCollections = [...from.collections.keys()].filter((name) => !to.collections.has(name));
  const { table } = to;
  return [
    ...newCollections(from, to),
    ...newChains(from, to),
    ...changedRules(from, to),
    ...changedElements(from, to),
    ...removedChains.map((name) => `flush chain ${table} ${name}`),
    ...removedChains.map((name) => `delete chain ${table} ${name}`),
    ...removedCollections.map((name) => `delete ${from.collections.get(name)!.type} ${table} ${name}`),
  ];
}

function newCollections(from: Ruleset, to: Ruleset): string[] {
  const lines: string[] = [];
  for (const [name, { type, declaration }] of to.collections) {
    const before = from.collections.get(name);
    assert(
      before === undefined || before.declaration === declaration,
      `the declaration of ${name} must not change`,
    );
    if (before === undefined) lines.push(`add ${type} ${to.table} ${name} { ${declaration} }`);
  }
  return lines;
}

function newChains(from: Ruleset, to: Ruleset): string[] {
  const lines: string[] = [];
  for (const [name, { hook }] of to.chains) {
    const before = from.chains.get(name);
    assert(before === undefined || before.hook === hook, `the hook of chain ${name} must not change`);
    if (before === undefined) lines.push(`add chain ${to.table} ${name}${hook ? ` { ${hook} }` : ""}`);
  }
  return lines;
}

function changedRules(from: Ruleset, to: Ruleset): string[] {
  const lines: string[] = [];
  for (const [name, { rules }] of to.chains) {
    const before = from.chains.get(name)?.rules ?? [];
    if (before.length === rules.length && before.every((rule, index) => rule === rules[index])) continue;
    if (before.length > 0) lines.push(`flush chain ${to.table} ${name}`);
    for (const rule of rules) lines.push(`add rule ${to.table} ${name} ${rule}`);
  }
  return lines;
}

function changedElements(from: Ruleset, to: Ruleset): string[] {
  const lines: string[] = [];
  for (const [name, collection] of from.collections) {
    // Removed collections are emptied too, because their verdicts would block the deletion of chains.
    const after = to.collections.get(name)?.elements;
    const removed = [...collection.elements].filter(([key, value]) => after?.get(key) !== value);
    if (removed.length > 0)
      lines.push(`delete element ${to.table} ${name} { ${removed.map(([key]) => key).join(", ")} }`);
  }
  for (const [name, collection] of to.collections) {
    const before = from.collections.get(name)?.elements;
    const added = [...collection.elements].filter(([key, value]) => before?.get(key) !== value);
    if (added.length > 0)
      lines.push(`add element ${to.table} ${name} { ${added.map(renderElement).join(", ")} }`);
  }
  return lines;
}

function renderElement([key, value]: [string, string]): string {
  return value === "" ? key : `${key} : ${value}`;
}
