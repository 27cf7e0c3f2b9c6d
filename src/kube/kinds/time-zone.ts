/** Recognizes the names of time zones. */
import { succeeds } from "#lib/base/errors.ts";

export function isTimeZone(name: string): boolean {
  if (name === "UTC") return true;
  // JavaScript accepts an offset such as "+01" as a time zone, but Go does not.
  if (!/^[A-Za-z]/.test(name)) return false;
  // Intl loads 10 MB of locale data, so it is used only for the legacy names that Temporal lacks.
  return (
    succeeds(() => new Temporal.ZonedDateTime(0n, name)) ||
    succeeds(() => new Intl.DateTimeFormat("en", { timeZone: name }))
  );
}
