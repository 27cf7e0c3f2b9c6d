/**
 * Parses the annotations of an Ingress into typed values, and tracks which annotations were never read. A name without
 * a prefix refers to an ingress-nginx annotation.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { ignoreAnnotation } from "../names.ts";
import { hexRangeOf, parseRange } from "./address-ranges.ts";
import { isSecurityAnnotation, legacyPrefix, nginxPrefix } from "./annotation-names.ts";
import type { AddressRange } from "./model.ts";
import { Problem } from "./view.ts";

/** Tuning annotations that are ignored without a warning, because no client or backend depends on them. */
const silentlyIgnored =
  /buffer|^proxy-(http-version|max-temp-file-size|next-upstream)|^(enable-.*log|service-upstream|affinity-mode|session-cookie-hash|preserve-trailing-slash)/;
const disabledValue = /^(false|off|none)$/i;
const problemsMax = 20;

export class Annotations {
  readonly problems: Problem[] = [];
  /** The security annotations that cannot be enforced, with the reason. If there are any, the Ingress returns 503. */
  readonly unenforceable = new Map<string, Problem>();
  readonly #values: Map<string, string>;
  readonly #read = new Set<string>();

  constructor({ metadata: { annotations = {} } }: KubeObject) {
    const ignored = new Set(annotations[ignoreAnnotation]?.split(/[\s,]+/));
    const all = Object.entries(annotations).map(([key, value]) => [key, value.trim()] as const);
    this.#values = new Map(all.filter(([key, value]) => value !== "" && !ignored.has(key)));
  }

  has(name: string): boolean {
    return this.#values.has(this.#keyOf(name));
  }

  keys(pattern: RegExp): string[] {
    return [...this.#values.keys()].filter((key) => pattern.test(key));
  }

  /**
   * Returns undefined if the annotation is absent or invalid, and records a problem if it is invalid. The default
   * format accepts any text that is valid in a header.
   */
  text(name: string, format = /^[ -~]+$/, expected = "one line of text"): string | undefined {
    const key = this.#keyOf(name);
    const value = this.#values.get(key);
    if (value === undefined) return undefined;
    this.#read.add(key);
    // Helm charts often set both prefixes. A legacy annotation with a different value counts as unread.
    if (this.#values.get(legacyPrefix + name) === value) this.#read.add(legacyPrefix + name);
    return format.test(value) ? value : this.reject(key, `must be ${expected}`);
  }

  flag(name: string): boolean | undefined {
    const value = this.text(name, /^(true|false|[tf10])$/i, "true or false");
    return value === undefined ? undefined : /^[t1]/i.test(value);
  }

  number(name: string): number | undefined {
    const value = this.text(name, /^\d{1,9}$/, "a whole number");
    return value === undefined ? undefined : Number(value);
  }

  bytes(name: string): number | undefined {
    const value = this.text(name, /^\d{1,12}[kmg]?$/i, "a size such as 8m")?.toLowerCase();
    if (value === undefined) return undefined;
    const bytes = Number.parseInt(value, 10) * 1024 ** ("kmg".indexOf(value.at(-1) ?? "") + 1);
    return Math.min(bytes, Number.MAX_SAFE_INTEGER);
  }

  list(name: string): string[] | undefined {
    const value = this.text(name, /^[\s -~]+$/, "a comma-separated list");
    return value?.split(/[\s,]+/).filter((each) => each !== "");
  }

  ranges(name: string): AddressRange[] | undefined {
    const ranges = this.list(name)?.map(parseRange);
    if (ranges === undefined || ranges.every((each) => each !== undefined)) return ranges?.map(hexRangeOf);
    return this.reject(name, "must be a list of addresses and CIDRs");
  }

  reject(name: string, message: string): undefined {
    const key = this.#keyOf(name);
    if (!isSecurityAnnotation(key, this.#values.get(key) ?? ""))
      return this.warn(key, `${message}: the annotation is ignored`);
    this.unenforceable.set(key, new Problem("InvalidAnnotation", `${key} ${message}`));
    return undefined;
  }

  warn(key: string, message: string): undefined {
    if (this.problems.length < problemsMax)
      this.problems.push(new Problem("InvalidAnnotation", `${key} ${message}`));
  }

  /** Reports unsupported annotations. Call this after all supported annotations have been read. */
  rejectUnread(): void {
    for (const [key, value] of this.#values) {
      if (this.#read.has(key) || disabledValue.test(value)) continue;
      const needsWarning =
        key.startsWith(nginxPrefix) && !silentlyIgnored.test(key.slice(nginxPrefix.length));
      const nginxKey = key.startsWith(legacyPrefix) && key.replace(legacyPrefix, nginxPrefix);
      if (needsWarning || isSecurityAnnotation(key, value))
        this.reject(
          key,
          nginxKey && this.#read.has(nginxKey) ? `differs from ${nginxKey}` : "is not implemented",
        );
    }
  }

  /** The legacy prefix is accepted only for access control, so that it never changes routing. */
  #keyOf(name: string): string {
    if (name.includes("/") || name.includes(".")) return name;
    return (
      (name.startsWith("auth-") && !this.#values.has(nginxPrefix + name) ? legacyPrefix : nginxPrefix) + name
    );
  }
}
