/** The phases of a key rotation, and the keys that a node uses in each. See `../rotation/DESIGN.md`. */
import * as v from "valibot";

export const phases = ["accept", "sign", "refresh", "retire", "rekey", "done"] as const;
export type Phase = (typeof phases)[number];

/** How far a node or the cluster is. Keys that were never rotated are in the phase `done` of generation 1. */
export const positionSchema = v.object({
  generation: v.pipe(v.number(), v.integer(), v.minValue(1)),
  phase: v.picklist(phases),
  /** The old ServiceAccount key is retired without waiting for pods to reread their tokens. */
  isImmediate: v.boolean(),
});
export type Position = v.InferOutput<typeof positionSchema>;

export const initialPosition: Position = { generation: 1, phase: "done", isImmediate: false };

/** The generation that a node uses for each purpose. */
export interface KeyUse {
  /** Certificates and tokens of these generations are accepted. The first is `signer`. */
  accepted: number[];
  /** Signs the nodes' own certificates. */
  signer: number;
  tokenSigner: number;
  /** The oldest accepted generation. Only its keys may leave a node, because its holders can still request them. */
  settled: number;
  /** Every API server signs tokens with this generation. A kubelet replaces its pods' tokens when it rises. */
  podTokens: number;
  /** No node accepts an earlier generation. A node replaces its other keys when it rises. */
  nodeKeys: number;
}

export function keyUseAt(position: Position): KeyUse {
  const { generation, isImmediate } = position;
  const newFrom = (phase: Phase): number =>
    isBefore(position, { generation, phase }) ? generation - 1 : generation;
  return {
    accepted: [...new Set([newFrom("sign"), newFrom("retire"), generation])],
    signer: newFrom("sign"),
    tokenSigner: newFrom(isImmediate ? "retire" : "sign"),
    settled: newFrom("retire"),
    podTokens: newFrom(isImmediate ? "rekey" : "refresh"),
    nodeKeys: newFrom("rekey"),
  };
}

export function isBefore(a: Omit<Position, "isImmediate">, b: Omit<Position, "isImmediate">): boolean {
  return (a.generation - b.generation || phases.indexOf(a.phase) - phases.indexOf(b.phase)) < 0;
}

/** Drops the other fields of a value that contains a position. */
export function positionOf({ generation, phase, isImmediate }: Position): Position {
  return { generation, phase, isImmediate };
}
