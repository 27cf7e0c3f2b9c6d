/** A weekly period, such as "Sat,Sun 02:00-05:00 Europe/Berlin". The days default to all, and the zone to UTC. */
import { isTimeZone } from "#kube/kinds/time-zone.ts";

interface MaintenanceWindow {
  /** The days on which the period begins. Monday is 1. */
  days: number[];
  /** Minutes after midnight. The period ends on the next day if `end` is not after `start`. */
  start: number;
  end: number;
  zone: string;
}

const dayNames = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const syntax = /^(?:([a-z,-]+) )?([01]\d|2[0-3]):([0-5]\d)-([01]\d|2[0-3]):([0-5]\d)(?: (\S+))?$/i;

/** Returns undefined if the text is invalid. */
export function parseWindow(text: string): MaintenanceWindow | undefined {
  const match = syntax.exec(text);
  if (match === null) return undefined;
  const [, dayList = "mon-sun", startHour, startMinute, endHour, endMinute, zone = "UTC"] = match;
  const ranges = dayList.toLowerCase().split(",").map(parseDays);
  if (!ranges.every((each) => each !== undefined) || !isTimeZone(zone)) return undefined;
  const start = Number(startHour) * 60 + Number(startMinute);
  return { days: ranges.flat(), start, end: Number(endHour) * 60 + Number(endMinute), zone };
}

/** An invalid window, such as "off", is never open. */
export function isWindowOpen(text: string, nowMs: number): boolean {
  const window = parseWindow(text);
  if (window === undefined) return false;
  const { days, start, end, zone } = window;
  const { dayOfWeek, hour, minute } = Temporal.Instant.fromEpochMilliseconds(nowMs).toZonedDateTimeISO(zone);
  const now = hour * 60 + minute;
  if (now >= start) return days.includes(dayOfWeek) && (now < end || end <= start);
  return days.includes(dayOfWeek - 1 || 7) && end <= start && now < end;
}

/** Parses a day, or a range such as "fri-mon". */
function parseDays(range: string): number[] | undefined {
  const ends = range.split("-").map((name) => dayNames.indexOf(name));
  if (ends.length > 2 || ends.includes(-1)) return undefined;
  const [first = 0, last = first] = ends;
  return Array.from({ length: ((last - first + 7) % 7) + 1 }, (_, index) => ((first + index) % 7) + 1);
}
