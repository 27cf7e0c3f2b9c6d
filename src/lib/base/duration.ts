/**
 * Parses durations. The API and Kubernetes' configuration files use Go's syntax exactly. Trivet's flags, arguments and
 * settings may also start with a number of whole days.
 */

const unitsNs = {
  ns: 1n,
  us: 1000n,
  µs: 1000n,
  μs: 1000n,
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
};
const unitsMs = { ms: 1, s: 1000, d: 86_400_000 };

/** Parses a Go duration, such as "1h30m" or "-1.5s". Throws a RangeError with Go's message. */
export function parseGoDurationMs(text: string): number {
  const ns = readGoDuration(text);
  if (typeof ns === "string") throw new RangeError(`time: ${ns} ${JSON.stringify(text)}`);
  return millisecondsOf(ns);
}

/** Returns undefined if Go would reject the text. */
export function tryGoDurationNs(text: string): bigint | undefined {
  const ns = readGoDuration(text);
  return typeof ns === "string" ? undefined : ns;
}

/** Parses "90s", "1h30m" or "-2d". Returns undefined for other text, including a number without a unit. */
export function parseDurationMs(text: string): number | undefined {
  const [, sign, days, rest = ""] = /^(-?)(?:(\d+)d)?(.*)$/s.exec(text)!;
  const ns = days !== undefined && rest === "" ? 0n : sumOfParts(rest);
  if (typeof ns === "string") return undefined;
  const ms = Number(days ?? 0) * unitsMs.d + millisecondsOf(ns);
  return sign === "-" ? -ms : ms;
}

/** Returns the duration as a number of `unit`s. A bare number is already in that unit. */
export function parseDurationIn(unit: keyof typeof unitsMs, text: string): number | undefined {
  if (/^-?\d*\.?\d+$/.test(text)) return Number(text);
  const durationMs = parseDurationMs(text);
  return durationMs === undefined ? undefined : durationMs / unitsMs[unit];
}

/** Divides first, so that whole milliseconds stay exact above 2^53 nanoseconds. */
function millisecondsOf(ns: bigint): number {
  return Number(ns / unitsNs.ms) + Number(ns % unitsNs.ms) / 1e6;
}

/** Returns nanoseconds, or the start of Go's error message. */
function readGoDuration(text: string): bigint | string {
  const unsigned = text.replace(/^[+-]/, "");
  const magnitude = unsigned === "0" ? 0n : sumOfParts(unsigned);
  if (typeof magnitude === "string") return magnitude;
  const ns = text.startsWith("-") ? -magnitude : magnitude;
  return ns === BigInt.asIntN(64, ns) ? ns : "invalid duration";
}

/** Adds up one or more numbers with units. Fractions of a nanosecond are dropped. */
function sumOfParts(text: string): bigint | string {
  const part = /(\d*)(?:\.(\d*))?([^\d.]*)/y;
  let ns = 0n;
  do {
    const [, digits = "", fraction = "", unit = ""] = part.exec(text)!;
    const whole = digits.replace(/^0+/, "");
    // No 64-bit number has more digits, and converting megabytes of them would block the process.
    if (digits + fraction === "" || whole.length > 19) return "invalid duration";
    if (unit === "") return "missing unit in duration";
    if (!Object.hasOwn(unitsNs, unit)) return `unknown unit ${JSON.stringify(unit)} in duration`;
    const scaled = BigInt(whole + fraction.slice(0, 18).padEnd(18, "0"));
    ns += (scaled * unitsNs[unit as keyof typeof unitsNs]) / 10n ** 18n;
  } while (part.lastIndex < text.length);
  return ns;
}
