/** Returns the IANA name of this host's time zone. Unlike Intl, Temporal loads no locale data for it. */
export function hostTimeZone(): string {
  const zone = Temporal.Now.timeZoneId();
  return /^([+-]|Etc\/(Unknown|UTC)$)/.test(zone) ? "UTC" : zone;
}
