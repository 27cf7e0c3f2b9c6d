/** Merges an applied configuration into the live object. The result shares subtrees with both. */
import type { Schema } from "#kube/kinds/schema.ts";
import { getOwn, isObject, setMember } from "#lib/base/json.ts";
import { elementSchema } from "./schema-tree.ts";
import type { SchemaLookup } from "./schema-tree.ts";
import { listElement, memberOrDeduced, shapeOf } from "./typed-shape.ts";

/**
 * `config` wins unless `live` is a granular map or list with contents to keep. Undefined means absent. The configuration
 * must have passed `requireTyped`, so its lists have no duplicate keys.
 */
export function mergeConfig(
  live: unknown,
  config: unknown,
  schema: Schema | undefined,
  lookup: SchemaLookup,
): unknown {
  if (config === undefined) return live;
  const shape = shapeOf(schema, config);
  if (shape === "granular-map" && isObject(live) && Object.keys(live).length > 0) {
    const result = { ...live };
    for (const [key, member] of Object.entries(config ?? {}))
      setMember(
        result,
        key,
        mergeConfig(getOwn(live, key), member, memberOrDeduced(schema, key, lookup), lookup),
      );
    return result;
  }
  if ((shape !== "set" && shape !== "keyed-list") || !Array.isArray(live) || live.length === 0) return config;
  const keyed = (value: unknown): Keyed => ({ key: listElement(schema!, shape, value, lookup), value });
  const existing = live.map(keyed);
  const byKey = Map.groupBy(existing, ({ key }) => key);
  const applied = (Array.isArray(config) ? config : []).map(keyed);
  for (const each of applied) {
    // Live elements with the same key are all replaced.
    const matches = byKey.get(each.key);
    if (matches?.length === 1)
      each.value = mergeConfig(matches[0]!.value, each.value, elementSchema(schema, lookup), lookup);
  }
  return spliceInto(existing, applied).map(({ value }) => value);
}

interface Keyed {
  key: string;
  value: unknown;
}

/**
 * Cuts the applied list into runs, each of which ends with an element that the live list has too. A run takes the place
 * of that element, unless it would overtake an earlier run. What finds no place goes to the end.
 */
function spliceInto(live: readonly Keyed[], applied: readonly Keyed[]): Keyed[] {
  const positions = new Map(applied.map(({ key }, index) => [key, index]));
  const liveKeys = new Set(live.map(({ key }) => key));
  const runEnds = [...applied.keys()].filter((index) => liveKeys.has(applied[index]!.key));
  let [run, placed] = [0, 0];
  const spliced = live.flatMap((each) => {
    const position = positions.get(each.key);
    if (position === undefined) return each;
    if (run < runEnds.length && position !== runEnds[run]) return [];
    // After the last run, the place of each replaced duplicate takes one new element.
    const start = placed;
    placed = (runEnds[run++] ?? start) + 1;
    return applied.slice(start, placed);
  });
  return spliced.concat(applied.slice(placed));
}
