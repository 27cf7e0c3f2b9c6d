/** Serializes JSON values as YAML for API responses. */
import { dateLike, resolvePlain } from "./resolve.ts";

/** Returns YAML with sorted keys, in the same layout as upstream's library. */
export function toYaml(value: unknown): string {
  const lines: string[] = [];
  emit(value, 0, lines, "");
  return `${lines.join("\n")}\n`;
}

/** Appends the lines of a value. `prefix` is the text that precedes the value on its first line. */
function emit(value: unknown, indent: number, lines: string[], prefix: string): void {
  const pad = " ".repeat(indent);
  if (Array.isArray(value)) {
    if (value.length === 0) {
      lines.push(`${prefix}${prefix === "" ? "" : " "}[]`);
      return;
    }
    if (prefix !== "") lines.push(prefix);
    for (const each of value) emitItem(each, indent, lines, `${pad}-`);
    return;
  }
  if (typeof value === "object" && value !== null) {
    const keys = Object.keys(value)
      .filter((key) => (value as Record<string, unknown>)[key] !== undefined)
      .sort(naturalOrder);
    if (keys.length === 0) {
      lines.push(`${prefix}${prefix === "" ? "" : " "}{}`);
      return;
    }
    if (prefix !== "") lines.push(prefix);
    for (const key of keys) emitPair(key, (value as Record<string, unknown>)[key], indent, lines, pad);
    return;
  }
  lines.push(...scalarLines(value, indent, prefix));
}

function emitPair(key: string, value: unknown, indent: number, lines: string[], head: string): void {
  const prefix = `${head}${scalarText(key)}:`;
  const isList = Array.isArray(value);
  if (typeof value === "object" && value !== null) emit(value, isList ? indent : indent + 2, lines, prefix);
  else lines.push(...scalarLines(value, indent + 2, prefix));
}

/** Appends a list item, which starts on the same line as its dash. */
function emitItem(value: unknown, indent: number, lines: string[], dash: string): void {
  const inner: string[] = [];
  if (typeof value === "object" && value !== null && Object.keys(value).length > 0) {
    emit(value, indent + 2, inner, "");
    const first = inner[0] ?? "";
    lines.push(`${dash} ${first.slice(indent + 2)}`, ...inner.slice(1));
    return;
  }
  if (typeof value === "object" && value !== null)
    lines.push(`${dash} ${Array.isArray(value) ? "[]" : "{}"}`);
  else lines.push(...scalarLines(value, indent + 2, dash));
}

function scalarLines(value: unknown, indent: number, prefix: string): string[] {
  const space = prefix === "" ? "" : " ";
  if (typeof value === "string" && value.includes("\n")) return blockLines(value, indent, prefix);
  if (typeof value === "string") return foldLines(scalarText(value), indent, `${prefix}${space}`, value);
  return [`${prefix}${space}${String(value)}`];
}

function blockLines(value: string, indent: number, prefix: string): string[] {
  const isPrintable = !unprintable.test(value) && !/^\s|[ \t]\n|[ \t]$/.test(value);
  if (!isPrintable) return [`${prefix} ${doubleQuoted(value)}`];
  const chomp = value.endsWith("\n\n") ? "+" : value.endsWith("\n") ? "" : "-";
  const body = value.endsWith("\n") ? value.slice(0, -1) : value;
  const pad = " ".repeat(indent);
  return [`${prefix} |${chomp}`, ...body.split("\n").map((line) => (line === "" ? "" : pad + line))];
}

/** Characters that must be escaped, including those that a parser would treat as a line break or a byte order mark. */
const unprintable = /[^\t\n -~\u00a0-\u2027\u202a-\ud7ff\ue000-\ufefe\uff00-\ufffd]/;

const lineWidth = 80;

/** Folds long plain and single-quoted scalars at spaces, as libyaml does. */
function foldLines(text: string, indent: number, prefix: string, value: string): string[] {
  if (prefix.length + text.length <= lineWidth || !value.includes(" ")) return [prefix + text];
  const pad = " ".repeat(indent);
  const lines: string[] = [];
  let current = prefix;
  let column = prefix.length;
  let word = "";
  const flush = (): void => {
    current += word;
    column += word.length;
    word = "";
  };
  for (let at = 0; at < text.length; at++) {
    const char = text[at] ?? "";
    // A reader drops the spaces and tabs on both sides of a fold.
    const isSingleBlank = char === " " && at > 0 && /^[^ \t] [^ \t]$/.test(text.slice(at - 1, at + 2));
    if (!isSingleBlank) {
      word += char;
      continue;
    }
    flush();
    if (column > lineWidth) {
      lines.push(current);
      current = pad;
      column = indent;
    } else {
      current += " ";
      column += 1;
    }
  }
  flush();
  lines.push(current);
  return lines;
}

/** Other YAML parsers read these strings as base-60 numbers, so they are quoted. */
const sexagesimal = /^[-+]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?$/;

function scalarText(value: string): string {
  if (value === "") return '""';
  if (unprintable.test(value) || value.includes("\n")) return doubleQuoted(value);
  if (
    resolvePlain(value) !== value ||
    value === "<<" ||
    value === "=" ||
    dateLike.test(value) ||
    sexagesimal.test(value)
  ) {
    return JSON.stringify(value);
  }
  if (needsQuotes(value)) return `'${value.replaceAll("'", "''")}'`;
  return value;
}

function needsQuotes(value: string): boolean {
  return (
    /^[-?:](\s|$)/.test(value) ||
    /^[,[\]{}#&*!|>'"%@`]/.test(value) ||
    /^(---|\.\.\.)/.test(value) ||
    /:(\s|$)/.test(value) ||
    /\s#/.test(value) ||
    /^\s|\s$/.test(value) ||
    value.includes("\t")
  );
}

function doubleQuoted(value: string): string {
  const escaped = value.toWellFormed().replace(/["\\]|[^ -~]/gu, (char) => {
    const inJson = JSON.stringify(char).slice(1, -1);
    if (/^\\.$/.test(inJson) || !unprintable.test(char)) return inJson;
    const hex = (char.codePointAt(0) ?? 0).toString(16).toUpperCase();
    if (hex.length <= 2) return `\\x${hex.padStart(2, "0")}`;
    return hex.length <= 4 ? `\\u${hex.padStart(4, "0")}` : `\\U${hex.padStart(8, "0")}`;
  });
  return `"${escaped}"`;
}

/** Orders keys like upstream's library: runs of digits compare numerically, and letters sort after other characters. */
function naturalOrder(left: string, right: string): number {
  const a = left.match(/\d+|\D/g) ?? [];
  const b = right.match(/\d+|\D/g) ?? [];
  for (let index = 0; index < Math.min(a.length, b.length); index++) {
    const x = a[index] ?? "";
    const y = b[index] ?? "";
    if (x === y) continue;
    const bothDigits = /^\d/.test(x) && /^\d/.test(y);
    if (bothDigits && Number(x) !== Number(y)) return Number(x) - Number(y);
    const xLetter = /^\p{L}/u.test(x);
    const yLetter = /^\p{L}/u.test(y);
    if (xLetter !== yLetter) return xLetter ? 1 : -1;
    return x < y ? -1 : 1;
  }
  return a.length - b.length;
}
