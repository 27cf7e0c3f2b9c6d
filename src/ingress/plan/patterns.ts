/** Hostnames with wildcards, paths and regular expressions, as routes name them. */
import type { Match } from "./model.ts";

export const anyHostname = "*";

/** Whether all that `inner` stands for is within `outer`. */
export function covers(outer: string, inner: string): boolean {
  return outer === inner || (outer.startsWith("*") && inner.endsWith(outer.slice(1)));
}

export function intersection(a: string, b: string): string | undefined {
  if (covers(a, b)) return b;
  return covers(b, a) ? a : undefined;
}

/** Itself and all that cover it, the most specific first: "a.b", "*.b", "*". */
export function widenings(hostname: string): string[] {
  const labels = hostname.split(".");
  return [...new Set([hostname, ...labels.map((_, index) => ["*", ...labels.slice(index + 1)].join("."))])];
}

/** Requests are matched by their decoded path. */
export function literalPath(type: "exact" | "prefix", path: string): Match["path"] {
  const value = decoded(path);
  return { type, value: type === "prefix" ? withoutLastSlash(value) : value };
}

export function withoutLastSlash(path: string): string {
  return path.endsWith("/") ? path.slice(0, -1) : path;
}

export function decoded(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

export function escaped(text: string): string {
  return text.replaceAll(/[^\w/]/g, "\\$&");
}

/**
 * The proxy has PCRE. What JavaScript reads, once PCRE's flags and names of groups are spelled its way, is near enough
 * to tell of a slip; an expression that PCRE refuses all the same matches nothing.
 */
export function isRegex(source: string): boolean {
  try {
    RegExp(source.replaceAll(/\(\?[ims]+\)/g, "").replaceAll("(?P<", "(?<"));
    return true;
  } catch {
    return false;
  }
}

export function wholly(regex: string): string {
  return `^(?:${regex})$`;
}

/** An expression for origins such as "https://*.example.org", or "*". */
export function originsRegex(origins: readonly string[]): string {
  return `(?i)${wholly(origins.map((origin) => origin.split("*").map(escaped).join(".+")).join("|"))}`;
}
