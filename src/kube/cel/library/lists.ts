/** Implements the Kubernetes list library (`sum`, `min`, `max`, `isSorted`, `indexOf`) and cel-go's sets extension. */
import { utf8 } from "#lib/base/utf8.ts";
import { equal, includes, orderOf } from "../language/comparison.ts";
import type { Library } from "../language/environment.ts";
import { costFromSizes, failNoSuchOverload, overload, traversalCost } from "../language/functions.ts";
import type { Overload, Traits } from "../language/functions.ts";
import {
  Duration,
  Uint,
  checkedInt,
  entriesOf,
  fail,
  isList,
  isMapping,
  typeNameOf,
} from "../language/values.ts";
import type { List, Value } from "../language/values.ts";
import { orderedTypes } from "./operators.ts";

/** The cost of one pass over a list or string. */
export const scanCost: Traits = {
  estimate({ type, size, elementSize }) {
    const element = type.parameters[0]?.name;
    if (element === undefined) return { cost: traversalCost(size) };
    return {
      cost: size * (1 + (element === "string" || element === "bytes" ? traversalCost(elementSize) : 0)),
    };
  },
  spend: ([receiver = null]) => actualScanCost(receiver),
};

export function lists(): Library {
  return {
    overloads: [
      ...orderedTypes.flatMap((type) => [
        overload(".isSorted", `list(${type}) -> bool`, isSorted, scanCost),
        overload(".min", `list(${type}) -> ${type}`, (list: List) => extreme(list, "min", -1), scanCost),
        overload(".max", `list(${type}) -> ${type}`, (list: List) => extreme(list, "max", 1), scanCost),
      ]),
      sumOverload<bigint>(0n, (left, right) => checkedInt(left + right)),
      sumOverload(new Uint(0n), (left, right) => new Uint(left.value + right.value)),
      sumOverload<number>(0, (left, right) => left + right),
      sumOverload(new Duration(0n), (left, right) => new Duration(left.ns + right.ns)),
      overload(
        ".indexOf",
        "list(A), A -> int",
        (list: List, value: Value) => BigInt(list.findIndex((each) => equal(each, value))),
        scanCost,
      ),
      overload(
        ".lastIndexOf",
        "list(A), A -> int",
        (list: List, value: Value) => BigInt(list.findLastIndex((each) => equal(each, value))),
        scanCost,
      ),
    ],
  };
}

/** `includes` treats a value that is not a list as a list of one element. */
export function listMembership(): Library {
  const has = (receiver: Value, value: Value) => includes(isList(receiver) ? receiver : [receiver], value);
  return { overloads: [overload(".includes", "dyn, dyn -> bool", has, scanCost)] };
}

export function sets(): Library {
  const relation = (name: string, passes: number, predicate: (left: List, right: List) => boolean) =>
    overload(
      `sets.${name}`,
      "list(A), list(A) -> bool",
      predicate,
      costFromSizes((left, right) => 1 + passes * left * right),
    );
  const contains = (list: List, subset: List) => subset.every((each) => includes(list, each));
  return {
    overloads: [
      relation("contains", 1, contains),
      relation("equivalent", 2, (left, right) => contains(left, right) && contains(right, left)),
      relation("intersects", 1, (left, right) => left.some((each) => includes(right, each))),
    ],
  };
}

function sumOverload<T extends Value>(zero: T, add: (left: T, right: T) => T): Overload {
  const type = typeNameOf(zero);
  const sum = (list: readonly T[]) =>
    list.reduce((total, each) => (typeNameOf(each) === type ? add(total, each) : failNoSuchOverload()), zero);
  return overload(".sum", `list(${type}) -> ${type}`, sum, scanCost);
}

/** Upstream skips elements that cannot be compared, both here and in `min` and `max`. */
function isSorted(list: List): boolean {
  return !list.some((each, index) => index > 0 && orderOf(list[index - 1] ?? null, each) > 0);
}

function extreme(list: List, name: string, direction: number): Value {
  if (list.length === 0) fail(`${name} called on empty list`);
  return list.reduce((best, each) => (orderOf(each, best) * direction > 0 ? each : best));
}

function actualScanCost(value: Value): number {
  if (typeof value === "string") return actualScanCost(utf8(value));
  if (value instanceof Uint8Array) return Math.floor(value.length * 0.1);
  if (isMapping(value)) return actualScanCost(entriesOf(value.allFields?.() ?? value));
  return isList(value) ? value.reduce<number>((sum, each) => sum + actualScanCost(each), 0) : 1;
}
