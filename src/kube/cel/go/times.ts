/**
 * Parses and formats timestamps and durations with nanosecond precision, in the formats of Go's time package and of CRD
 * schemas.
 */
import { tryGoDurationNs } from "#lib/base/duration.ts";
import { normalizeTime } from "#kube/kinds/time.ts";
import { Duration, Timestamp, earliestNs, secondNs } from "../language/values.ts";

export const millisecondNs = 1_000_000n;
export const minuteNs = 60n * secondNs;
export const hourNs = 60n * minuteNs;

/** The units that a schema's `format: duration` accepts. */
const schemaUnits: readonly [ns: bigint, names: RegExp][] = [
  [1n, /^ns$|^nano/],
  [1_000n, /^[uµ]s$|^micro/],
  [millisecondNs, /^ms$|^milli/],
  [secondNs, /^s$|^sec/],
  [minuteNs, /^m$|^min/],
  [hourNs, /^hr?$|^hour/],
  [24n * hourNs, /^d$|^day/],
  [168n * hourNs, /^wk?$|^week/],
];

/** Parses a Go duration such as "1h30m" or "-1.5s". */
export function parseDuration(text: string): Duration | undefined {
  const ns = tryGoDurationNs(text);
  return ns === undefined ? undefined : new Duration(ns);
}

/** Parses a value with `format: duration`, which also allows "1w" and "3 days". */
export function parseSchemaDuration(text: string): Duration | undefined {
  const plain = parseDuration(text);
  if (plain !== undefined) return plain;
  let ns: bigint | undefined;
  for (const [, digits = "", name = ""] of text.toLowerCase().matchAll(/(?<!\d)(\d{1,19})\s*([a-zµ]+)/g)) {
    const unit = schemaUnits.find(([, names]) => names.test(name))?.[0];
    if (unit !== undefined) ns = (ns ?? 0n) + BigInt(digits) * unit;
  }
  return ns === undefined ? undefined : new Duration(BigInt.asIntN(64, ns));
}

/** Parses RFC 3339. Throws a Failure outside the years 1 to 9999. */
export function parseTimestamp(text: string): Timestamp | undefined {
  const [, local, fraction = "", zone = ""] = /^(.{18,19}?)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const read = normalizeTime(`${local}Z`, "date-time");
  if ("error" in read || "error" in normalizeTime(text, "date-time")) return undefined;
  const offsetMinutes =
    (zone.startsWith("-") ? -1 : 1) * (Number(zone.slice(1, 3)) * 60 + Number(zone.slice(4)));
  const ms = Date.parse(read.value) - offsetMinutes * 60_000;
  return new Timestamp(
    BigInt(ms) * millisecondNs + BigInt(fraction.slice(0, 9).padEnd(9, "0")),
    offsetMinutes,
  );
}

/** Parses a value with `format: date-time`, which may omit the zone or the colon in the zone. */
export function parseSchemaTimestamp(text: string): Timestamp | undefined {
  const normalized = text
    .toUpperCase()
    .replace(" ", "T")
    .replace(/([+-]\d\d)(\d\d)$/, "$1:$2");
  return parseTimestamp(normalized) ?? parseTimestamp(`${normalized}Z`);
}

/** Returns milliseconds since the Unix epoch, rounded down. */
export function millisecondsOf({ ns }: Timestamp): number {
  return Number((ns - earliestNs) / millisecondNs + earliestNs / millisecondNs);
}

export function timestampText(time: Timestamp): string {
  const offsetMs = time.offsetMinutes * 60_000;
  const local = new Date(millisecondsOf(time) + offsetMs).toISOString().slice(0, -5);
  const zone = (offsetMs < 0 ? "-" : "+") + new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
  return local + fractionText(time.ns - earliestNs) + (offsetMs === 0 ? "Z" : zone);
}

/** Formats a duration in seconds, such as "5400s" or "0.5s". */
export function durationText({ ns }: Duration): string {
  const magnitude = ns < 0n ? -ns : ns;
  return `${ns < 0n ? "-" : ""}${magnitude / secondNs}${fractionText(magnitude)}s`;
}

function fractionText(ns: bigint): string {
  return `.${String(ns % secondNs).padStart(9, "0")}`.replace(/\.?0*$/, "");
}
