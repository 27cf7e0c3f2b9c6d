/**
 * Keeps every int64 in an API object exact. An integer is a number if it is a safe integer, and a bigint if it is any
 * other int64. Everything else is a double, as in Go. Each value has only one form, so `===` compares values.
 *
 * Parse API objects with `parseExactJson`. `JSON.stringify` needs no replacement, because this module teaches it to
 * write a bigint.
 */

import type { JsonObject } from "./json.ts";

/** Comparisons work for both forms. For arithmetic, convert the value with `Number`. */
export type Int64 = number | bigint;

const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown };

// oxlint-disable-next-line no-extend-native -- the language leaves this method to applications
Object.defineProperty(BigInt.prototype, "toJSON", {
  configurable: true,
  writable: true,
  value(this: bigint): unknown {
    return rawJSON(String(this));
  },
});

const stringOrLongInteger = /"[^"\\]*(?:\\.[^"\\]*)*"|(?<![\d.eE+-])-?\d{16,19}(?![\d.eE])/g;

/**
 * Like `JSON.parse`. A document with a large number is parsed again, with its long integers quoted. A reviver could
 * read their digits too, but needs over a second and hundreds of megabytes for the largest request.
 */
export function parseExactJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!hasLargeNumber(value)) return value;
  const quoted = text.replace(stringOrLongInteger, (token) => (token.startsWith('"') ? token : `"${token}"`));
  return restoreIntegers(value, JSON.parse(quoted));
}

/** With each digit spelled out, V8 skips ahead instead of testing every position. */
const sixteenDigits = new RegExp(String.raw`\d`.repeat(16));

/** A faster `parseExactJson` for text from an API server, which never writes an int64 with an exponent. */
export function parseServedJson(text: string): unknown {
  return sixteenDigits.test(text) ? parseExactJson(text) : JSON.parse(text);
}

/** Returns the one form of a value. A large double becomes the integer that JSON would write for it. */
export function exactNumber(value: number | bigint): Int64 {
  const rounded = Number(value);
  if (!isLarge(rounded)) return rounded;
  const integer = BigInt(String(value));
  return integer === BigInt.asIntN(64, integer) ? integer : rounded;
}

/** Adds one to a counter that a client can set. The largest int64 stays, because Go cannot read more. */
export function increment<T extends Int64>(value: T): T {
  return value < 2n ** 63n - 1n ? (exactNumber(BigInt(value) + 1n) as T) : value;
}

/** Like `Math.max`, which rejects a bigint. */
export function largest(values: readonly Int64[]): Int64 {
  return values.reduce((max, each) => (each > max ? each : max), -Infinity);
}

export function isNumeric(value: unknown): value is number | bigint {
  return typeof value === "number" || typeof value === "bigint";
}

/** Changes `value` in place. `digits` has the same structure. */
function restoreIntegers(value: unknown, digits: unknown): unknown {
  if (typeof value === "number")
    return isLarge(value) ? exactNumber(typeof digits === "string" ? BigInt(digits) : value) : value;
  if (typeof value !== "object" || value === null) return value;
  const [members, quoted] = [value as JsonObject, digits as JsonObject];
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value))
    members[key] = restoreIntegers(members[key], quoted[key]);
  return value;
}

function hasLargeNumber(value: unknown): boolean {
  if (typeof value !== "object") return typeof value === "number" && isLarge(value);
  if (Array.isArray(value)) return value.some(hasLargeNumber);
  for (const key in value) {
    const member = (value as JsonObject)[key];
    if (typeof member !== "string" && hasLargeNumber(member)) return true;
  }
  return false;
}

/** Whether the double may be a rounded int64. */
function isLarge(value: number): boolean {
  const magnitude = Math.abs(value);
  return magnitude >= 2 ** 53 && magnitude <= 2 ** 63;
}
