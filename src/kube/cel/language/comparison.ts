/** Implements equality and ordering of CEL values. Numbers of different types are compared by numeric value. */
import { failNoSuchOverload } from "./functions.ts";
import { Duration, Optional, Timestamp, Uint, fail, isList, isMapping, typeNameOf } from "./values.ts";
import type { Boxed, List, Mapping, Value } from "./values.ts";

export function equal(left: Value, right: Value): boolean {
  if (left === right) return true;
  if (numberOf(left) !== undefined) return orderOf(left, right) === 0;
  if (typeof left !== "object" || left === null || typeNameOf(left) !== typeNameOf(right)) return false;
  if (isList(left)) return equalLists(left, right as List);
  if (isMapping(left)) return equalMaps(left, right as Mapping);
  if (left instanceof Uint8Array) return orderOf(left, right) === 0;
  if (left instanceof Optional) return equalOrBothAbsent(left.value, (right as Optional).value);
  return left.key !== undefined && left.key === (right as Boxed).key;
}

export function includes(list: List, value: Value): boolean {
  return list.some((each) => equal(value, each));
}

/** Returns a negative number if `left` is less than `right`. Throws a Failure if the values cannot be ordered. */
export function compare(left: Value, right: Value): number {
  const order = orderOf(left, right);
  if (!Number.isNaN(order)) return order;
  return Number.isNaN(left) || Number.isNaN(right)
    ? fail("NaN values cannot be ordered")
    : failNoSuchOverload();
}

/** Like `compare`, but returns NaN if the values cannot be ordered. */
export function orderOf(left: Value, right: Value): number {
  const a = numberOf(left);
  const b = numberOf(right);
  if (a !== undefined && b !== undefined)
    return typeof a === typeof b ? sign(a, b) : sign(Number(a), Number(b));
  if (typeNameOf(left) !== typeNameOf(right)) return NaN;
  if (typeof left === "boolean") return Number(left) - Number(right);
  if (left instanceof Duration || left instanceof Timestamp) return sign(left.ns, (right as Duration).ns);
  if (typeof left === "string") {
    const at = commonPrefixLength(left, right as string);
    return (left.codePointAt(at) ?? -1) - ((right as string).codePointAt(at) ?? -1);
  }
  if (!(left instanceof Uint8Array && right instanceof Uint8Array)) return NaN;
  const at = commonPrefixLength(left, right);
  return (left[at] ?? -1) - (right[at] ?? -1);
}

function commonPrefixLength<T>(left: ArrayLike<T>, right: ArrayLike<T>): number {
  let length = 0;
  while (length < left.length && left[length] === right[length]) length += 1;
  return length;
}

function sign(left: number | bigint, right: number | bigint): number {
  if (left === right) return 0;
  return left < right ? -1 : left > right ? 1 : NaN;
}

function numberOf(value: Value): number | bigint | undefined {
  if (typeof value === "bigint" || typeof value === "number") return value;
  return value instanceof Uint ? value.value : undefined;
}

function equalOrBothAbsent(left: Value | undefined, right: Value | undefined): boolean {
  return left === undefined || right === undefined ? left === right : equal(left, right);
}

/** The list type of `left` determines whether order matters. */
function equalLists(left: List, right: List): boolean {
  if (left.length !== right.length) return false;
  const { identity } = left;
  if (identity === undefined) return left.every((each, index) => equalOrBothAbsent(each, right[index]));
  const leftByIdentity = new Map(left.map((each) => [identity(each), each]));
  return (
    new Set(right.map((each) => identity(each))).size === leftByIdentity.size &&
    right.every((each) => equalOrBothAbsent(leftByIdentity.get(identity(each)), each))
  );
}

function equalMaps(left: Mapping, right: Mapping): boolean {
  const a = left.allFields?.() ?? left;
  const b = right.allFields?.() ?? right;
  return a.size === b.size && a.keys().every((key) => equalOrBothAbsent(a.get(key), b.get(key)));
}
