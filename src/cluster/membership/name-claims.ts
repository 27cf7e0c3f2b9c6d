/** Reserves a node name during a join, so that a second host cannot take it before the Node object exists. */
import * as v from "valibot";
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { listStored, updateStored, writeStored } from "#cluster/state/stored-json.ts";
import { hashSecret, matchesSecret } from "#cluster/state/token.ts";

const claimSchema = v.object({ secretHash: v.string(), atMs: v.number() });

const claimPrefix = "/trivet/name-claims/";

interface NameClaimRequest {
  name: string;
  /** A host that presents the same value may claim the name again, even if it has become a member meanwhile. */
  claim: string;
  isMemberName: boolean;
  nowMs: number;
  /** Another host's claim expires after this time. By then its Node has registered, or never will. */
  ttlMs: number;
}

/** Rejects with AlreadyExists if the name is taken. */
export function claimName(
  backend: Backend,
  { name, claim, isMemberName, nowMs, ttlMs }: NameClaimRequest,
): Promise<void> {
  return updateStored(backend, claimPrefix + name, claimSchema, (existing) => {
    const isOwn = existing !== undefined && matchesSecret(existing, claim);
    const isFree = !isMemberName && (existing === undefined || existing.atMs + ttlMs < nowMs);
    if (!isOwn && !isFree) throw nameTakenError(name);
    return { secretHash: hashSecret(claim), atMs: nowMs };
  });
}

export async function listClaimedNames(backend: Backend): Promise<string[]> {
  return [...(await listStored(backend, claimPrefix, v.unknown())).keys()];
}

export function releaseName(backend: Backend, name: string): Promise<void> {
  return writeStored(backend, claimPrefix + name, undefined);
}

export function nameTakenError(name: string): StatusError {
  return new StatusError(
    "AlreadyExists",
    `a node named "${name}" is already in this cluster: choose another with --name, or remove it first with "trivet remove-node ${name} --keep-volumes"`,
  );
}
