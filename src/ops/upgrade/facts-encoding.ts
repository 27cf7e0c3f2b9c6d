/** Translates a node's facts to and from the field names with which the previous release sends and reads them. */
import * as v from "valibot";
import { validate } from "#lib/base/validate.ts";
import { factsSchema } from "./steps.ts";
import type { NodeFacts } from "./steps.ts";

const { canRollBack: canRollBackSchema, boot: bootSchema, ...sameEntries } = factsSchema.entries;
const { blocker: blockerSchema, ...sameBootEntries } = bootSchema.wrapped.entries;

const encodedSchema = v.object({
  ...sameEntries,
  /** Empty for a Ready node. */
  trouble: v.string(),
  hasWayBack: canRollBackSchema,
  boot: v.optional(v.object({ ...sameBootEntries, obstacle: blockerSchema })),
});

export function encodeFacts({
  notReadyReason = "",
  canRollBack,
  boot,
  ...facts
}: NodeFacts): v.InferOutput<typeof encodedSchema> {
  const encoded = { ...facts, trouble: notReadyReason, hasWayBack: canRollBack };
  if (boot === undefined) return encoded;
  const { blocker, ...rest } = boot;
  return { ...encoded, boot: { ...rest, obstacle: blocker } };
}

/** `source` names the sender in the error for an invalid value. */
export function parseFacts(value: unknown, source: string): NodeFacts {
  const { trouble, hasWayBack, boot, ...rest } = validate(encodedSchema, value, source);
  const facts = { ...rest, notReadyReason: trouble || undefined, canRollBack: hasWayBack };
  if (boot === undefined) return facts;
  const { obstacle, ...others } = boot;
  return { ...facts, boot: { ...others, blocker: obstacle } };
}
