/** Holds the latest lines of several logs in timestamp order, with limits on their number and length. Pure. */

export interface LogLine {
  id: number;
  source: string;
  /** RFC 3339 with nine fractional digits, so that string order equals time order. */
  time: string;
  text: string;
}

export const maxLogLines = 10_000;
const maxLineLength = 2_000;
const timestampPattern = /^(\d{4}-\d\d-\d\dT[\d:]{8})(?:\.(\d+))?Z /;
// oxlint-disable-next-line no-control-regex
const unprintable = /\u001b\[[0-?]*[ -/]*[@-~]|(?!\t)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

export class LogBuffer {
  #lines: LogLine[] = [];
  #lastId = 0;
  readonly #lastTimes = new Map<string, string>();
  hasDropped = false;

  /** Returns the timestamp of the source's last line, from which a broken stream resumes. */
  lastTimeOf(source: string): string | undefined {
    return this.#lastTimes.get(source);
  }

  /**
   * Returns a function that accepts one stream's text in arbitrary chunks, and undefined at the end. It skips lines
   * that an earlier stream has delivered.
   */
  reader(source: string): (text: string | undefined) => void {
    const resumeAfter = this.#lastTimes.get(source) ?? "";
    let rest = "";
    return (text) => {
      const lines = (rest + (text ?? (rest === "" ? "" : "\n"))).split("\n");
      rest = lines.pop()!.slice(0, 2 * maxLineLength);
      for (const line of lines) this.#add(source, line, resumeAfter);
      if (this.#lines.length > 2 * maxLogLines) this.lines();
    };
  }

  lines(): LogLine[] {
    this.#lines.sort((a, b) => (a.time === b.time ? a.id - b.id : a.time < b.time ? -1 : 1));
    this.hasDropped ||= this.#lines.length > maxLogLines;
    this.#lines = this.#lines.slice(-maxLogLines);
    return [...this.#lines];
  }

  #add(source: string, line: string, resumeAfter: string): void {
    const [head = "", seconds, fraction = ""] = timestampPattern.exec(line) ?? [];
    const time =
      seconds === undefined ? (this.#lastTimes.get(source) ?? "") : `${seconds}.${fraction.padEnd(9, "0")}Z`;
    if (resumeAfter !== "" && time <= resumeAfter) return;
    this.#lastTimes.set(source, time);
    const text = line.slice(head.length, head.length + maxLineLength).replaceAll(unprintable, "");
    this.#lines.push({
      id: ++this.#lastId,
      source,
      time,
      text: line.length > head.length + maxLineLength ? `${text}…` : text,
    });
  }
}
