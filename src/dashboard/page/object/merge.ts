/** A three-way merge that applies a user's edit to the current version of an object. Pure. */
import { equalJson } from "#lib/base/json.ts";

export interface Merged<T> {
  value: T;
  /** The fields that both sides changed to different values. The edit's value wins. */
  conflicts: string[];
}

type Members = Map<string, unknown>;

export function merge<T>(base: T, edited: T, current: T): Merged<T> {
  const conflicts: string[] = [];
  function mergeAt(path: string, ...sides: [unknown, unknown, unknown]): unknown {
    if (equalJson(sides[1], sides[0])) return sides[2];
    if (equalJson(sides[2], sides[0]) || equalJson(sides[2], sides[1])) return sides[1];
    const isList = Array.isArray(sides[1]);
    const [baseMembers, editedMembers, currentMembers] = [
      sides[0] ?? (isList ? [] : {}),
      sides[1],
      sides[2],
    ].map((side) => membersOf(side, isList));
    if (baseMembers === undefined || editedMembers === undefined || currentMembers === undefined) {
      conflicts.push(path);
      return sides[1];
    }
    const members = mergeOrder(baseMembers, editedMembers, currentMembers)
      .map((name) => {
        const childPath = isList ? `${path}[${name}]` : path === "" ? name : `${path}.${name}`;
        return [
          name,
          mergeAt(childPath, baseMembers.get(name), editedMembers.get(name), currentMembers.get(name)),
        ] as const;
      })
      .filter(([, value]) => value !== undefined);
    return isList ? members.map(([, value]) => value) : Object.fromEntries(members);
  }
  return { value: mergeAt("", base, edited, current) as T, conflicts };
}

/** Keeps the current order, unless the edit has changed the order. A name of the other side follows its predecessor. */
function mergeOrder(base: Members, edited: Members, current: Members): string[] {
  const shared = (side: Members, other: Members) => [...side.keys()].filter((name) => other.has(name));
  const isReordered = !equalJson(shared(base, edited), shared(edited, base));
  const [leading, other] = isReordered ? [edited, current] : [current, edited];
  const order = [...leading.keys()];
  const names = [...other.keys()];
  for (const [index, name] of names.entries())
    if (!leading.has(name)) order.splice(index === 0 ? 0 : order.indexOf(names[index - 1]!) + 1, 0, name);
  return order;
}

/**
 * Returns the fields of an object, or the items of a list by their unique names. Returns undefined for a value that is
 * replaced atomically.
 */
function membersOf(value: unknown, isList: boolean): Members | undefined {
  if (typeof value !== "object" || value === null || Array.isArray(value) !== isList) return undefined;
  if (!Array.isArray(value)) return new Map(Object.entries(value));
  const byName = new Map((value as ({ name?: unknown } | null)[]).map((each) => [each?.name, each]));
  return byName.size === value.length && [...byName.keys()].every((name) => typeof name === "string")
    ? (byName as Members)
    : undefined;
}
