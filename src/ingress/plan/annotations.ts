/** Reads the annotations of ingress-nginx as values of their types, and knows which ones nobody has asked for. */
import { rangeOf } from "#kinds/ip-ranges.ts";
import { parseCidr, parseIp, widthOf } from "#kinds/ip.ts";
import type { KubeObject } from "#kinds/object.ts";
import type { AddressRange } from "./model.ts";
import { Problem } from "./view.ts";

const prefix = "nginx.ingress.kubernetes.io/";

/** They tune what is not tuned here, and change nothing that a client or a backend relies on. */
const needless =
  /buffer|^proxy-(http-version|max-temp-file-size|next-upstream)|^(enable-.*log|service-upstream|affinity-mode|session-cookie-hash|preserve-trailing-slash)/;
/** Without these, an Ingress would let in whom it is to keep out, or trust whom it is to doubt. */
const protective =
  /^(auth-(?!cache|keepalive|method)|proxy-ssl-(secret|verify)$|enable-modsecurity)|list-source-range$/;

export class Annotations {
  readonly problems: Problem[] = [];
  /** A protection can't be given, so nothing may be served. */
  isUnsafe = false;
  readonly #values: Map<string, string>;
  readonly #read = new Set<string>();

  constructor({ metadata: { annotations = {} } }: KubeObject) {
    const own = Object.entries(annotations).filter(([name]) => name.startsWith(prefix));
    this.#values = new Map(own.map(([name, value]) => [name.slice(prefix.length), value.trim()]));
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** Undefined where it is absent or not of the form, which is noted. By default: what may stand in a header. */
  text(name: string, form = /^[ -~]+$/, expected = "one line of text"): string | undefined {
    const value = this.#values.get(name);
    if (!value) return undefined;
    this.#read.add(name);
    return form.test(value) ? value : this.refuse(name, `must be ${expected}`);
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
    const value = this.text(name, /^[\s -~]+$/, "a list with commas");
    return value?.split(/[\s,]+/).filter((each) => each !== "");
  }

  ranges(name: string): AddressRange[] | undefined {
    const ranges = this.list(name)?.map(hexRangeOf);
    if (ranges === undefined || ranges.every((each) => each !== undefined)) return ranges;
    return this.refuse(name, "must be a list of addresses and CIDRs");
  }

  refuse(name: string, complaint: string): undefined {
    const isUnsafe = protective.test(name);
    this.isUnsafe ||= isUnsafe;
    const outcome = isUnsafe ? "requests are answered with 503" : "it is ignored";
    this.problems.push(new Problem("InvalidAnnotation", `${prefix}${name} ${complaint}: ${outcome}`));
    return undefined;
  }

  /** After all that are known have been read. */
  refuseTheRest(): void {
    for (const [name, value] of this.#values)
      if (!this.#read.has(name) && !needless.test(name) && !["", "false", "off"].includes(value))
        this.refuse(name, "is not implemented");
  }
}

function hexRangeOf(text: string): AddressRange | undefined {
  const ip = parseIp(text);
  const cidr = ip ? { ...ip, bits: widthOf(ip) } : parseCidr(text);
  if (cidr === undefined) return undefined;
  const { first, last } = rangeOf(cidr);
  const digits = (value: bigint): string => value.toString(16).padStart(widthOf(cidr) / 4, "0");
  return [digits(first), digits(last)];
}
