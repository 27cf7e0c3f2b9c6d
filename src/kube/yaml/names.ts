/** Scans anchors, tags and directives. Each exported function starts at the `&`, `*`, `!` or `%`. */
import { blanks } from "./source.ts";
import type { Source } from "./source.ts";

const word = /[\w-]*/y;
const handle = /!(?:[\w-]*!)?/y;

export function scanAnchor(source: Source): string {
  source.offset++;
  const name = source.take(word);
  if (name === "" || !(source.isSeparation() || "?:,]}%@`".includes(source.peek())))
    throw source.error("did not find expected alphabetic or numeric character");
  return name;
}

/** Returns the tag's handle and suffix, separated by a space. A verbatim tag has an empty handle. */
export function scanTag(source: Source): string {
  const isVerbatim = source.take(/!</y) !== "";
  const tagHandle = isVerbatim ? "" : source.take(handle);
  const suffix = scanUri(source, tagHandle === "!");
  if (isVerbatim && source.take(/>/y) === "") throw source.error("did not find the expected '>'");
  if (!source.isSeparation()) throw source.error("did not find expected whitespace or line break");
  return `${tagHandle} ${suffix}`;
}

/** Returns `YAML VERSION` or `TAG HANDLE PREFIX`. */
export function scanDirective(source: Source): string {
  source.offset++;
  const name = source.take(word);
  if (name === "") throw source.error("could not find expected directive name");
  if (!source.isSeparation()) throw source.error("found unexpected non-alphabetical character");
  if (name !== "YAML" && name !== "TAG") throw source.error("found unknown directive name");
  source.take(blanks);
  const value = name === "YAML" ? scanVersion(source) : scanTagDirective(source);
  source.finishLine();
  return `${name} ${value}`;
}

function scanVersion(source: Source): string {
  const text = source.take(/\d+(?:\.\d*)?/y);
  if (text === "" || text.endsWith(".")) throw source.error("did not find expected version number");
  if (!text.includes(".")) throw source.error("did not find expected digit or '.' character");
  return text;
}

function scanTagDirective(source: Source): string {
  const tagHandle = source.take(/![\w-]*!?/y);
  if (!tagHandle.endsWith("!")) throw source.error("did not find expected '!'");
  if (source.take(blanks) === "") throw source.error("did not find expected whitespace");
  return `${tagHandle} ${scanUri(source, false)}`;
}

function scanUri(source: Source, mayBeEmpty: boolean): string {
  const text = source.take(/[\w;/?:@&=+$,.!~*'()[\]%-]*/y);
  if (text === "" && !mayBeEmpty) throw source.error("did not find expected tag URI");
  if (/%(?![\da-f]{2})/i.test(text)) throw source.error("did not find URI escaped octet");
  // Only ASCII tags have a meaning, so the octets need not be decoded as UTF-8.
  return text.replaceAll(/%(..)/g, (_, octet: string) => String.fromCharCode(Number.parseInt(octet, 16)));
}
