/**
 * Defines the datastore format: a single version number for everything that replicas store and exchange, which lets
 * different releases work together. See "Formats" in DESIGN.md.
 */

import { FatalError } from "#lib/base/errors.ts";

/** The inclusive range of formats that a release can read and write. */
export interface FormatRange {
  min: number;
  max: number;
}

/**
 * The formats of this release. Increase `max` with any change to a file or message that older releases cannot read.
 * Format 5 differs from 4 only in that objects may be encrypted.
 */
export const supportedFormats: FormatRange = { min: 4, max: 5 };

/** Throws FatalError "unsupported" if `found` is newer than the supported formats. */
export function checkFormat(found: number, formats: FormatRange, subject: string): void {
  if (found <= formats.max) return;
  throw new FatalError(
    "unsupported",
    `${subject} has format ${found}, but this release supports ${describeFormats(formats)}: ` +
      "use a newer release of Trivet, or restore a backup into an empty data directory",
  );
}

/** Returns the highest format in both ranges, or undefined if they do not overlap. */
export function commonFormat(a: FormatRange, b: FormatRange): number | undefined {
  const common = Math.min(a.max, b.max);
  return common >= Math.max(a.min, b.min) ? common : undefined;
}

export function describeFormats({ min, max }: FormatRange): string {
  return min === max ? `${min}` : `${min} to ${max}`;
}
