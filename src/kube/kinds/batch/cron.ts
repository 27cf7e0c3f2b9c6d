/**
 * Parses and matches standard five-field cron schedules, including names, steps, ranges and descriptors such as
 * "@daily".
 */
import { errorMessage } from "#lib/base/errors.ts";
import { parseGoDurationMs } from "#lib/base/duration.ts";

interface Field {
  name: string;
  min: number;
  max: number;
  words?: Readonly<Record<string, number>>;
}

const months = Object.fromEntries(
  ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"].map((each, index) => [
    each,
    index + 1,
  ]),
);
const days = Object.fromEntries(
  ["sun", "mon", "tue", "wed", "thu", "fri", "sat"].map((each, index) => [each, index]),
);
const fields: readonly Field[] = [
  { name: "minute", min: 0, max: 59 },
  { name: "hour", min: 0, max: 23 },
  { name: "day of month", min: 1, max: 31 },
  { name: "month", min: 1, max: 12, words: months },
  { name: "day of week", min: 0, max: 6, words: days },
];
const descriptors: Readonly<Record<string, string>> = {
  "@yearly": "0 0 1 1 *",
  "@annually": "0 0 1 1 *",
  "@monthly": "0 0 1 * *",
  "@weekly": "0 0 * * 0",
  "@daily": "0 0 * * *",
  "@midnight": "0 0 * * *",
  "@hourly": "0 * * * *",
};

export interface CronSchedule {
  /** The interval of a schedule such as "@every 5m". */
  everyMs?: number;
  minutes: ReadonlySet<number>;
  hours: ReadonlySet<number>;
  daysOfMonth: ReadonlySet<number>;
  months: ReadonlySet<number>;
  daysOfWeek: ReadonlySet<number>;
  /** True if either day field is "*" without a step. Then both day fields must match; otherwise either is enough. */
  anyDay: boolean;
}

/** Returns the parse error of a schedule, or an empty list if it is valid. */
export function cronErrors(text: string): string[] {
  try {
    parseCron(text);
    return [];
  } catch (error) {
    return [errorMessage(error)];
  }
}

/** Throws a RangeError with the message of upstream's cron library. */
export function parseCron(text: string): CronSchedule {
  const withoutZone = text.replace(/^(CRON_)?TZ=\S*\s+/, "");
  const every = /^@every\s+(.+)$/.exec(withoutZone);
  const empty = new Set<number>();
  if (every !== null)
    return {
      everyMs: durationMs(every[1] ?? "", withoutZone),
      minutes: empty,
      hours: empty,
      daysOfMonth: empty,
      months: empty,
      daysOfWeek: empty,
      anyDay: true,
    };
  const expanded = withoutZone.startsWith("@") ? descriptors[withoutZone] : withoutZone;
  if (expanded === undefined) throw new RangeError(`unrecognized descriptor: ${withoutZone}`);
  const parts = expanded.split(/\s+/).filter((each) => each !== "");
  if (parts.length !== 5)
    throw new RangeError(`expected exactly 5 fields, found ${parts.length}: [${parts.join(" ")}]`);
  const [minutes, hours, daysOfMonth, monthSet, daysOfWeek] = parts.map((part, index) =>
    parseField(part, fields[index] ?? { name: "", min: 0, max: 0 }),
  );
  const isWildcard = (part = ""): boolean => part.split(",").some((each) => /^[*?](\/0*1)?$/.test(each));
  return {
    minutes: minutes ?? empty,
    hours: hours ?? empty,
    daysOfMonth: daysOfMonth ?? empty,
    months: monthSet ?? empty,
    daysOfWeek: daysOfWeek ?? empty,
    anyDay: isWildcard(parts[2]) || isWildcard(parts[4]),
  };
}

/** The calendar fields of an instant in a particular time zone. */
export interface CalendarTime {
  minute: number;
  hour: number;
  dayOfMonth: number;
  month: number;
  dayOfWeek: number;
}

/** Returns true if the schedule fires in this minute. */
export function matchesCron(schedule: CronSchedule, time: CalendarTime): boolean {
  if (
    !schedule.minutes.has(time.minute) ||
    !schedule.hours.has(time.hour) ||
    !schedule.months.has(time.month)
  )
    return false;
  const byMonth = schedule.daysOfMonth.has(time.dayOfMonth);
  const byWeek = schedule.daysOfWeek.has(time.dayOfWeek);
  return schedule.anyDay ? byMonth && byWeek : byMonth || byWeek;
}

function parseField(text: string, field: Field): Set<number> {
  const values = new Set<number>();
  for (const expression of text.split(",")) {
    const [range = "", stepText, ...extra] = expression.split("/");
    if (extra.length > 0) throw new RangeError(`too many slashes: ${expression}`);
    const limits = range.split("-");
    if (limits.length > 2) throw new RangeError(`too many hyphens: ${expression}`);
    let start: number;
    let end: number;
    if (limits[0] === "*" || limits[0] === "?") [start, end] = [field.min, field.max];
    else {
      start = parseValue(limits[0] ?? "", field);
      end = limits.length === 2 ? parseValue(limits[1] ?? "", field) : start;
    }
    let step = 1;
    if (stepText !== undefined) {
      step = parseValue(stepText, { ...field, words: {} });
      if (limits.length === 1 && start === end) end = field.max;
      if (step === 0) throw new RangeError(`step of range should be a positive number: ${expression}`);
    }
    if (start < field.min)
      throw new RangeError(`beginning of range (${start}) below minimum (${field.min}): ${expression}`);
    if (end > field.max)
      throw new RangeError(`end of range (${end}) above maximum (${field.max}): ${expression}`);
    if (start > end)
      throw new RangeError(`beginning of range (${start}) beyond end of range (${end}): ${expression}`);
    for (let value = start; value <= end; value += step) values.add(value);
  }
  return values;
}

function parseValue(text: string, field: Field): number {
  const word = field.words?.[text.toLowerCase()];
  if (typeof word === "number") return word;
  if (!/^[+-]?\d+$/.test(text))
    throw new RangeError(
      `failed to parse int from ${text}: strconv.Atoi: parsing ${JSON.stringify(text)}: invalid syntax`,
    );
  if (text.startsWith("-")) throw new RangeError(`negative number (${text}) not allowed: ${text}`);
  return Number(text);
}

/** Parses the interval of "@every", rounded down to whole seconds with a minimum of one second. */
function durationMs(text: string, descriptor: string): number {
  try {
    return Math.max(1000, Math.floor(parseGoDurationMs(text) / 1000) * 1000);
  } catch (error) {
    throw new RangeError(`failed to parse duration ${descriptor}: ${errorMessage(error)}`, { cause: error });
  }
}
