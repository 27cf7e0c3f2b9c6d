/**
 * Decodes a YAML body and provides a cursor over its characters. Handles encodings and line breaks, but not the
 * grammar.
 */

/** A parse error, with the same message as upstream's YAML library. */
export class YamlError extends Error {
  override name = "YamlError";
  /** The parts of the message, if it includes a line number. */
  detail?: { line: number; problem: string };
}

/** A `line` of 0 is omitted from the message. */
export function yamlError(problem: string, line = 0): YamlError {
  if (line === 0) return new YamlError(`yaml: ${problem}`);
  return Object.assign(new YamlError(`yaml: line ${line}: ${problem}`), { detail: { line, problem } });
}

/** Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. */
export function decodeText(bytes: Uint8Array): string {
  const mark = ((bytes[0] ?? 0) << 8) | (bytes[1] ?? 0);
  const decoder =
    mark === 0xfffe || mark === 0xfeff
      ? new TextDecoder(mark === 0xfffe ? "utf-16le" : "utf-16be", { fatal: true })
      : utf8;
  try {
    return decoder.decode(bytes);
  } catch {
    if (decoder === utf8) throw yamlError(utf8Problem(bytes));
    throw yamlError(bytes.length % 2 === 1 ? "incomplete UTF-16 character" : "invalid low surrogate area");
  }
}

const utf8 = new TextDecoder("utf-8", { fatal: true });

function utf8Problem(bytes: Uint8Array): string {
  for (let at = 0; at < bytes.length; at++) {
    const width = Math.clz32(~((bytes[at] ?? 0) << 24));
    if (width === 1 || width > 4) return "invalid leading UTF-8 octet";
    if (at + width > bytes.length) return "incomplete UTF-8 octet sequence";
    for (let more = 1; more < width; more++)
      if ((bytes[++at] ?? 0) >> 6 !== 2) return "invalid trailing UTF-8 octet";
  }
  return "invalid Unicode character";
}

export const blanks = /[ \t]*/y;
export const restOfLine = /.*/y;

/** Lines and columns are zero-based. Lines end at LF, LS and PS, which `.` in a RegExp does not match. */
export class Source {
  offset = 0;
  line = 0;
  #lineStart = 0;
  readonly #text: string;

  constructor(text: string) {
    if (/[^\t\n\r -~\u0085\u00a0-\ufffd]/.test(text)) throw yamlError("control characters are not allowed");
    this.#text = text.replace(/\r\n?|\u0085/g, "\n");
  }

  get column(): number {
    return this.offset - this.#lineStart;
  }

  /** Returns "" past the end of the input. */
  peek(ahead = 0): string {
    return this.#text.charAt(this.offset + ahead);
  }

  /** Returns true at a space, a tab, a line break or the end of the input. */
  isSeparation(ahead = 0): boolean {
    return " \t\n\u2028\u2029".includes(this.peek(ahead));
  }

  isDocumentMarker(): boolean {
    const startsWith = (marker: string): boolean => this.#text.startsWith(marker, this.offset);
    return this.column === 0 && (startsWith("---") || startsWith("...")) && this.isSeparation(3);
  }

  /** Consumes the match of a sticky pattern. The pattern must not match a line break. */
  take(pattern: RegExp): string {
    const start = (pattern.lastIndex = this.offset);
    if (pattern.test(this.#text)) this.offset = pattern.lastIndex;
    return this.#text.slice(start, this.offset);
  }

  /** Consumes text up to the next match of a global pattern. The pattern must also match at the end of a line. */
  takeUntil(pattern: RegExp): string {
    const start = (pattern.lastIndex = this.offset);
    this.offset = pattern.exec(this.#text)?.index ?? this.#text.length;
    return this.#text.slice(start, this.offset);
  }

  /** Consumes and returns a line break, or returns "" if there is none. */
  takeBreak(): string {
    const char = this.peek();
    if (char !== "\n" && char !== "\u2028" && char !== "\u2029") return "";
    this.offset++;
    this.beginLine();
    return char;
  }

  beginLine(): void {
    this.#lineStart = this.offset;
    this.line++;
  }

  /** Advances to the next line. Throws if anything other than whitespace or a comment remains on this one. */
  finishLine(): void {
    this.take(blanks);
    if (this.peek() === "#") this.take(restOfLine);
    if (this.takeBreak() === "" && this.peek() !== "")
      throw this.error("did not find expected comment or line break");
  }

  error(problem: string): YamlError {
    return yamlError(problem, this.line === 0 ? 0 : this.line + 1);
  }
}
