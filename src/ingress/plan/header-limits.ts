/** Reads the size limits of headers from the add-on's ConfigMap. The keys are those of ingress-nginx. */
import { defaultHeaderLimits, requestBuffers } from "./model.ts";
import type { HeaderLimits } from "./model.ts";

const sides = new Map<string, keyof HeaderLimits>([
  ["large-client-header-buffers", "requestBytes"],
  ["client-header-buffer-size", "requestBytes"],
  ["http2-max-field-size", "requestBytes"],
  ["http2-max-header-size", "requestBytes"],
  ["proxy-buffer-size", "responseBytes"],
]);
export const headerLimitKeys = [...sides.keys()];

export const bufferSize = {
  expected: 'a size such as "128k" or "4 128k"',
  parse: bufferBytesOf,
  format: String,
};
const bufferBytesMax = 1 << 20;

/** A setting can only raise a limit, because values written for ingress-nginx were meant to raise its lower defaults. */
export function parseHeaderLimits(settings: Record<string, string>): {
  limits: HeaderLimits;
  problems: string[];
} {
  const limits = { ...defaultHeaderLimits };
  const problems: string[] = [];
  for (const [key, side] of sides) {
    const bytes = bufferBytesOf(settings[key] ?? "0") ?? 0;
    if (bytes > bufferBytesMax) problems.push(`${key} is reduced to the maximum of 1m`);
    limits[side] = Math.max(limits[side], Math.min(bytes, bufferBytesMax));
  }
  return { limits, problems };
}

/** Returns true if a snippet's directive sets a header limit that the defaults already meet. */
export function isWithinDefaultLimits(name: string, args: readonly string[]): boolean {
  const side = sides.get(name.replaceAll("_", "-"));
  return side !== undefined && (bufferBytesOf(args.join(" ")) ?? Infinity) <= defaultHeaderLimits[side];
}

/** Reads "SIZE" or "COUNT SIZE". The proxy's count is fixed, so more buffers become larger ones. */
function bufferBytesOf(text: string): number | undefined {
  const [, count = 1, size, unit] =
    /^(?:(\d{1,12})\s+)?(\d{1,12})([km])?$/.exec(text.trim().toLowerCase()) ?? [];
  if (size === undefined) return undefined;
  const bytes = Number(size) * (unit === "m" ? 1 << 20 : unit === "k" ? 1 << 10 : 1);
  return Math.ceil(bytes * Math.max(1, Number(count) / requestBuffers));
}
