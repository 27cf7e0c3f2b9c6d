/** The requests and responses of `/trivet/v1/keys`. GET returns the status, and POST starts a rotation and returns it. */
import * as v from "valibot";
import { positionSchema } from "#cluster/pki/phases.ts";
import { nodeRoleSchema } from "#cluster/state/token.ts";

export const startRequestSchema = v.object({
  /** The generation to create. The request does nothing if it exists, so it can be repeated. */
  generation: positionSchema.entries.generation,
  isImmediate: v.boolean(),
});

const participantSchema = v.object({
  name: v.string(),
  role: nodeRoleSchema,
  isOnline: v.boolean(),
  isVoter: v.boolean(),
  /** Absent until the node has started. */
  position: v.optional(positionSchema),
  error: v.optional(v.string()),
});
export type Participant = v.InferOutput<typeof participantSchema>;

export const rotationStatusSchema = v.object({
  position: positionSchema,
  startedMs: v.optional(v.number()),
  finishedMs: v.optional(v.number()),
  nodes: v.array(participantSchema),
  /** The cluster's other secrets, which the phase `rekey` replaces in this order. */
  secrets: v.array(v.object({ name: v.string(), isReplaced: v.boolean() })),
  error: v.optional(v.string()),
  /** Why no rotation can start. A blocker ends if its node is removed. */
  blockers: v.array(v.object({ node: v.string(), message: v.string() })),
});
export type RotationStatus = v.InferOutput<typeof rotationStatusSchema>;

/** What a control-plane node needs to reach a position. The fields are those of the rotation's record. */
export const deliverySchema = v.object({
  position: positionSchema,
  fingerprint: v.string(),
  box: v.optional(v.string()),
});
export type Delivery = v.InferOutput<typeof deliverySchema>;
