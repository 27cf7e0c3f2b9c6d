/** Identifies, checks and orders the elements of the lists in a strategic merge patch. */
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { goText, goTypeName } from "#kube/kinds/go/json-value.ts";
import { unclassifiedError } from "#lib/base/status.ts";

/** An element with its positions in the requested order and in the live list. A missing position is -1. */
interface Ranked {
  value: unknown;
  requested: number;
  live: number;
}

/**
 * Orders the elements of a patched list. Those in `order` form one chain, and the others a second one in their live
 * order. Each element stays at its live position, unless its predecessor in the chain pushes it back.
 */
export function arrange(
  values: unknown[],
  order: unknown[],
  liveList: unknown[],
  mergeKey: string,
): unknown[] {
  const [requested, live] = [positionIn(order, mergeKey), positionIn(liveList, mergeKey)];
  const all = values.map((value): Ranked => ({ value, requested: requested(value), live: live(value) }));
  const named = all.filter((each) => each.requested >= 0).sort((a, b) => a.requested - b.requested);
  if (named.length === all.length) return named.map(({ value }) => value);
  const others = inLiveOrder(all.filter((each) => each.requested < 0));
  for (const each of others) if (each.live < 0) each.live = liveList.length;
  for (const chain of [named, others]) {
    let earliest = -1;
    for (const each of chain) each.live = earliest = Math.max(earliest, each.live);
  }
  return [...named, ...others].sort((a, b) => a.live - b.live).map(({ value }) => value);
}

/** Go uses insertion sort for lists up to this length. */
const insertionSortMax = 12;

/** An empty $setElementOrder leaves new elements without any position. They end up where Go's sort puts them. */
function inLiveOrder(elements: Ranked[]): Ranked[] {
  if (elements.length > insertionSortMax) return elements.sort((a, b) => a.live - b.live);
  const sorted: Ranked[] = [];
  for (const each of elements)
    sorted.splice(sorted.findLastIndex(({ live }) => live >= 0 && live <= each.live) + 1, 0, each);
  return sorted;
}

function positionIn(list: unknown[], mergeKey: string): (element: unknown) => number {
  const positions = new Map<unknown, number>();
  for (const each of list) positions.getOrInsert(identityOf(each, mergeKey), positions.size);
  return (element) => positions.get(identityOf(element, mergeKey)) ?? -1;
}

/** Returns the value of the element's merge key, or the element itself if the list has no merge key. */
export function identityOf(element: unknown, mergeKey: string): unknown {
  const identity = mergeKey === "" ? element : asObject(element)[mergeKey];
  if (identity !== undefined) return identity;
  throw unclassifiedError(`map: ${goText(element)} does not contain declared merge key: ${mergeKey}`);
}

/** Throws unless all elements have one type, which is not a list. */
export function checkUniform(live: unknown[], changes: unknown[]): void {
  const all = [...live, ...changes];
  if (Array.isArray(all[0])) throw unclassifiedError("lists of lists are not supported");
  if (all.some((each) => goTypeName(each) !== goTypeName(all[0])))
    throw unclassifiedError(`list element types are not identical: ${goText([live, changes])}`);
}

/** An absent list is empty. */
export function asList(value: unknown = []): unknown[] {
  return Array.isArray(value) ? value : rejectType(value, []);
}

export function asObject(value: unknown): JsonObject {
  return isObject(value) ? value : rejectType(value, {});
}

function rejectType(value: unknown, expected: unknown): never {
  const actual = value === null ? "%!s(<nil>)" : goTypeName(value);
  throw unclassifiedError(`expected a ${goTypeName(expected)}, but received a ${actual}`);
}
