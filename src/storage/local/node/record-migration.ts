/**
 * Migrates a volume's record from the form that had the size of the disk in `sizeBytes`, and the volume's size below `usable`.
 *
 * This migration has no number, and applies when a record is read: the record is on the volume's own disk, which may be
 * missing or full while the node's migrations run. Rewriting it would also void the mark of a volume in the trash.
 */
import * as v from "valibot";
import { validate } from "#lib/base/validate.ts";

const usableSchema = v.optional(
  v.object({ sizeBytes: v.number(), grownBytes: v.number(), diskBytes: v.number() }),
);

export function migrateRecord({ usable, ...record }: Record<string, unknown>): Record<string, unknown> {
  const sizes = validate(usableSchema, usable, "the usable size of a volume");
  return {
    ...record,
    // The sizes are stale if a release that ignored them has expanded the volume since.
    ...(sizes?.diskBytes === record["sizeBytes"] && sizes),
    // A copy of a replicated volume was stored with the enforcement "replicated". It must never be opened as a directory.
    ...(record["drbdMinor"] !== undefined && { enforcement: "image" }),
  };
}
