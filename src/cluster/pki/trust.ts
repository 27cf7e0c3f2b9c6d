/** Selects the keys that a control-plane node accepts and signs with, at its position in a key rotation. */
import * as v from "valibot";
import { assert } from "#lib/base/assert.ts";
import { authoritiesSchema, generationOf } from "./authorities.ts";
import type { Authorities, AuthorityName } from "./authorities.ts";
import { initialPosition, keyUseAt, positionSchema } from "./phases.ts";
import type { Position } from "./phases.ts";

export const keyStateSchema = v.object({
  position: positionSchema,
  /** One generation, or two until the older one is retired. */
  generations: v.array(authoritiesSchema),
});
export type KeyState = v.InferOutput<typeof keyStateSchema>;

/** `KeyUse` describes the fields of the same names. */
export interface Trust {
  position: Position;
  accepted: Authorities[];
  signer: Authorities;
  tokenSigner: Authorities;
  settled: Authorities;
  newest: Authorities;
  /** The certificates of the accepted CAs (PEM), the signer's first. */
  bundles: Record<AuthorityName, string>;
  /** The secrets that sealed values derive their keys from. The first seals, and each may open. */
  sealingKeys: string[];
}

export function trustOf({ position, generations }: KeyState): Trust {
  const keysOf = (generation: number): Authorities => {
    const found = generations.find((each) => generationOf(each) === generation);
    assert(found !== undefined, `the keys of generation ${generation} must be present`);
    return found;
  };
  const use = keyUseAt(position);
  const accepted = use.accepted.map(keysOf);
  const settled = keysOf(use.settled);
  const newest = keysOf(position.generation);
  const bundle = (name: AuthorityName): string => accepted.map((each) => each[name].certificate).join("");
  const sealers = [settled, newest, ...(newest.predecessors ?? [])];
  return {
    position,
    accepted,
    signer: keysOf(use.signer),
    tokenSigner: keysOf(use.tokenSigner),
    settled,
    newest,
    bundles: { cluster: bundle("cluster"), peer: bundle("peer") },
    sealingKeys: [...new Set(sealers.map((each) => each.serviceAccountKey))],
  };
}

/** Returns the state of a node that has these keys, and no rotation in progress. */
export function settledState(authorities: Authorities): KeyState {
  return {
    position: { ...initialPosition, generation: generationOf(authorities) },
    generations: [authorities],
  };
}
