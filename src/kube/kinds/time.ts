/**
 * Parses and formats Kubernetes timestamps (RFC 3339 in UTC, with second or microsecond precision), durations and ages.
 * Nothing here reads the clock.
 */

const layouts = {
  "date-time": "2006-01-02T15:04:05Z07:00",
  "micro-time": "2006-01-02T15:04:05.000000Z07:00",
} as const;

/** The fast path for a "date-time" that is already canonical. It excludes February 29, which depends on the year. */
const canonical =
  /^\d{4}-(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)T(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\dZ$/;

export type TimeFormat = keyof typeof layouts;

interface LayoutElement {
  /** The element's text in Go's time layout. */
  piece: string;
  /** The first capture group is the value. */
  pattern: RegExp;
  max?: number;
  name?: string;
}

const zone: LayoutElement = { piece: "Z07:00", pattern: /^(Z|[+-]\d{2}:\d{2})/ };
const dateTimeElements: readonly LayoutElement[] = [
  { piece: "2006", pattern: /^(\d{4})/ },
  { piece: "-", pattern: /^-/ },
  { piece: "01", pattern: /^(\d{2})/, max: 12, name: "month" },
  { piece: "-", pattern: /^-/ },
  { piece: "02", pattern: /^(\d{2})/ },
  { piece: "T", pattern: /^T/ },
  { piece: "15", pattern: /^(\d{1,2})/, max: 23, name: "hour" },
  { piece: ":", pattern: /^:/ },
  { piece: "04", pattern: /^(\d{2})/, max: 59, name: "minute" },
  { piece: ":", pattern: /^:/ },
  { piece: "05", pattern: /^(\d{2})/, max: 59, name: "second" },
];
const layoutElements: Readonly<Record<TimeFormat, readonly LayoutElement[]>> = {
  "date-time": [...dateTimeElements, { piece: "", pattern: /^((?:[.,]\d+)?)/ }, zone],
  "micro-time": [...dateTimeElements, { piece: ".000000", pattern: /^[.,](\d{6})/ }, zone],
};

/** Returns the canonical form ("2024-01-02T03:04:05Z", with microseconds for "micro-time"), or Go's parse error. */
export function normalizeTime(text: string, format: TimeFormat): { value: string } | { error: string } {
  if (format === "date-time" && canonical.test(text)) return { value: text };
  const parsing = `parsing time ${JSON.stringify(text)}`;
  const values: string[] = [];
  let rest = text;
  for (const { piece, pattern, max, name } of layoutElements[format]) {
    const match = pattern.exec(rest);
    if (match === null)
      return {
        error: `${parsing} as ${JSON.stringify(layouts[format])}: cannot parse ${JSON.stringify(rest)} as ${JSON.stringify(piece)}`,
      };
    const [all, value] = match;
    if (max !== undefined && (Number(value) > max || (name === "month" && Number(value) === 0)))
      return { error: `${parsing}: ${name} out of range` };
    if (value !== undefined) values.push(value);
    rest = rest.slice(all.length);
  }
  const [year, month, day, hour = "", minute, second, fraction = "", zone = ""] = values;
  const [, sign, offsetHours, offsetMinutes] = /^([+-])(\d\d):(\d\d)$/.exec(zone) ?? [];
  if (Number(offsetMinutes) > 60) return { error: `${parsing}: time zone offset minute out of range` };
  if (Number(offsetHours) > 24) return { error: `${parsing}: time zone offset hour out of range` };
  if (rest !== "") return { error: `${parsing}: extra text: ${JSON.stringify(rest)}` };
  const local = `${year}-${month}-${day}T${hour.padStart(2, "0")}:${minute}:${second}`;
  const localMs = Date.parse(`${local}Z`);
  // Date.parse rolls a day that does not exist over into the next month.
  if (Number.isNaN(localMs) || new Date(localMs).getUTCDate() !== Number(day))
    return { error: `${parsing}: day out of range` };
  const offsetMs = (Number(offsetHours ?? 0) * 60 + Number(offsetMinutes ?? 0)) * 60_000;
  const utc = new Date(localMs - (sign === "-" ? -offsetMs : offsetMs)).toISOString().slice(0, 19);
  return { value: format === "date-time" ? `${utc}Z` : `${utc}.${fraction}Z` };
}

/** Formats a Time: RFC 3339 in UTC, with whole seconds. */
export function timestamp(timeMs: number): string {
  const second = Math.floor(timeMs / 1000);
  if (last.second !== second)
    last = { second, text: `${new Date(second * 1000).toISOString().slice(0, -5)}Z` };
  return last.text;
}

/** Caches the last result, because the API server can handle hundreds of requests in one second. */
let last = { second: NaN, text: "" };

/** Formats a MicroTime, which has six fractional digits. */
export function microTimestamp(timeMs: number): string {
  return new Date(timeMs).toISOString().replace("Z", "000Z");
}

/** Returns milliseconds since the epoch, or undefined if the time is missing or invalid. */
export function parseTimeMs(text: string | null | undefined): number | undefined {
  if (text === null || text === undefined || text === "") return undefined;
  const ms = Date.parse(text);
  return Number.isNaN(ms) ? undefined : ms;
}

/** Formats a duration like upstream's HumanDuration: "5m", "3d4h", "2y30d". */
export function formatDuration(ms: number): string {
  const seconds = Math.trunc(ms / 1000);
  if (seconds < -1) return "<invalid>";
  if (seconds < 0) return "0s";
  if (seconds < 120) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 10) return formatTwoUnits(minutes, "m", seconds % 60, "s");
  if (minutes < 180) return `${minutes}m`;
  const hours = Math.floor(minutes / 60);
  if (hours < 8) return formatTwoUnits(hours, "h", minutes % 60, "m");
  if (hours < 48) return `${hours}h`;
  const days = Math.floor(hours / 24);
  if (hours < 192) return formatTwoUnits(days, "d", hours % 24, "h");
  if (hours < 24 * 365 * 2) return `${days}d`;
  const years = Math.floor(days / 365);
  if (hours < 24 * 365 * 8) return formatTwoUnits(years, "y", days % 365, "d");
  return `${years}y`;
}

/** Formats the time elapsed since a timestamp, or "<unknown>" if the timestamp is missing. */
export function formatAge(since: string | null | undefined, nowMs: number): string {
  const ms = parseTimeMs(since);
  return ms === undefined ? "<unknown>" : formatDuration(nowMs - ms);
}

function formatTwoUnits(large: number, largeUnit: string, small: number, smallUnit: string): string {
  return small === 0 ? `${large}${largeUnit}` : `${large}${largeUnit}${small}${smallUnit}`;
}
