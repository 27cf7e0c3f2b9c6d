/**
 * Parses backup schedules and computes their slots. A slot is a time at which the schedule fires. Slots depend only on
 * the clock, so nodes agree on them without coordination. Only the latest slot is ever due, so downtime is followed by
 * a single catch-up backup.
 */
import { parseDurationMs } from "#lib/base/duration.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { isTimeZone } from "#kube/kinds/time-zone.ts";
import { mostRecentScheduleTime, nextScheduleTimeMs } from "#kube/kinds/batch/cron-schedule.ts";
import { parseCron } from "#kube/kinds/batch/cron.ts";

export type Schedule = { everyMs: number } | { cron: string; timeZone: string };

/** The tolerated clock skew between nodes. */
export const clockSkewMs = 60_000;
const yearMs = 366 * 86_400_000;

/** Parses an interval ("6h", "1d") or a cron expression. Returns undefined for "off". Throws RangeError if invalid. */
export function parseSchedule(text: string): Schedule | undefined {
  if (text === "off") return undefined;
  const [, timeZone = "UTC", rest = ""] = /^(?:(?:CRON_)?TZ=(\S*)\s+)?(.*)$/s.exec(text.trim()) ?? [];
  try {
    // Skip the lookup for UTC, because it loads megabytes of time zone data.
    if (!isTimeZone(timeZone)) throw new RangeError(`unknown time zone ${timeZone}`);
    const interval = /^(?:@?every\s+)?(-?[\d.]\S*)$/.exec(rest)?.[1];
    if (interval !== undefined) return { everyMs: parseIntervalMs(interval) };
    const cron = /^[a-z]+ly$/.test(rest) ? `@${rest}` : withSundayAsZero(rest);
    parseCron(cron);
    if (nextScheduleTimeMs(cron, 0) === undefined)
      throw new RangeError("the expression never matches a date");
    return { cron, timeZone };
  } catch (cause) {
    const advice = 'use an interval such as 6h, a cron expression such as "0 3 * * *", or off';
    throw new RangeError(`"${text}" is not a valid schedule (${errorMessage(cause)}): ${advice}`, { cause });
  }
}

/** Rewrites crontab's day of week 7 as 0. The CronJob parser accepts only 0 for Sunday. */
function withSundayAsZero(schedule: string): string {
  const sundayInLastField = /(?<=[\s,])(?:([0-7])-)?0?7(?:\/([1-7]))?(?=(?:,\S*)?$)/g;
  return schedule.replace(sundayInLastField, (_, first: string = "7", step: string = "1") => {
    const days: number[] = [];
    for (let day = Number(first); day <= 7; day += Number(step)) days.push(day % 7);
    return days.join(",");
  });
}

/** Returns the latest slot that is due. `sinceMs`, the time when the schedule was set, also counts as a slot. */
export function latestSlotMs(schedule: Schedule, sinceMs: number, nowMs: number): number {
  const slotMs =
    "everyMs" in schedule
      ? nowMs - (nowMs % schedule.everyMs)
      : (mostRecentScheduleTime(schedule.cron, nowMs - 9 * yearMs, nowMs, schedule.timeZone)?.atMs ?? 0);
  return sinceMs <= nowMs + clockSkewMs ? Math.max(slotMs, sinceMs) : slotMs;
}

export function nextSlotMs(schedule: Schedule, afterMs: number): number {
  if ("everyMs" in schedule) return afterMs - (afterMs % schedule.everyMs) + schedule.everyMs;
  return nextScheduleTimeMs(schedule.cron, afterMs, schedule.timeZone) ?? Infinity;
}

function parseIntervalMs(text: string): number {
  const everyMs = parseDurationMs(text) ?? 0;
  if (everyMs < 1000 || everyMs > yearMs || everyMs % 1000 !== 0)
    throw new RangeError("the interval must be a whole number of seconds, from 1s to 366d");
  return everyMs;
}
