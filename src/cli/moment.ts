/** Parses the value of `--at` for the commands that read the datastore's history. */

/** A revision ("12345") or a time that JavaScript's Date understands ("2026-11-23T20:15:00Z"). */
export function parseMoment(text: string): { revision: number } | { timeMs: number } {
  if (/^\d+$/.test(text)) return { revision: Number(text) };
  const timeMs = Date.parse(text);
  if (Number.isNaN(timeMs))
    throw new Error(`--at takes a revision or a time such as 2026-11-23T20:15:00Z, not "${text}"`);
  return { timeMs };
}
