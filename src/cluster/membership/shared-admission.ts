/**
 * The server side of a node join with a pre-shared token. These joins are unattended, and many hosts share one token,
 * often clones with the same hostname. Each host therefore sends a random `claim`, and only the host that first claimed
 * a node name may retry under that name.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { AdmissionOptions } from "./admission.ts";
import { admitNode } from "./admission.ts";
import { requireAvailableNode } from "./former-member.ts";
import { findChosenToken } from "./join-tokens.ts";
import { claimName, nameTakenError } from "./name-claims.ts";
import { openProofKey } from "./proof-keys.ts";
import type { ProofResponse, ProofRequest } from "./shared-token.ts";
import { findSharedToken, computeProof, unknownSharedTokenError } from "./shared-token.ts";
import { matchesSecret } from "#cluster/state/token.ts";
import type { JoinResponse, JoinRequest } from "./join-messages.ts";

const nameClaimTtlMs = 10 * 60_000;

export async function createTokenProof(
  options: AdmissionOptions,
  { tokenId, nonce, isChosen }: ProofRequest,
): Promise<ProofResponse> {
  const stored = await (isChosen
    ? findChosenToken(options, tokenId)
    : findSharedToken(options.backend, tokenId));
  const proofKey = openProofKey(options.authorities, stored.proofKey);
  if (proofKey === undefined) throw unknownSharedTokenError();
  const authorityCertificate = options.authorities.cluster.certificate;
  return { authorityCertificate, proof: computeProof(proofKey, nonce, authorityCertificate) };
}

export async function admitBySharedToken(
  options: AdmissionOptions,
  request: JoinRequest,
  claim: string,
): Promise<JoinResponse> {
  const { name, role } = request;
  const token = await findSharedToken(options.backend, request.tokenId);
  if (!matchesSecret(token, request.secret)) throw unknownSharedTokenError();
  if (token.role === "worker" && role !== "worker")
    throw new StatusError(
      "Forbidden",
      `this token admits workers only, not a ${role} node: set "role: worker"`,
    );
  const member = (await options.membership.members()).find((each) => each.name === name);
  if (member !== undefined && role === "worker") throw nameTakenError(name);
  await requireAvailableNode(options, request);
  await claimName(options.backend, {
    name,
    claim,
    isMemberName: member !== undefined,
    nowMs: options.nowMs(),
    ttlMs: nameClaimTtlMs,
  });
  // This is a retry. The node never received the join response, so the existing datastore member has never run.
  if (member !== undefined) await options.membership.remove(member.id);
  return admitNode(options, request);
}
