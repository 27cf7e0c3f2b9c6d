/**
 * The cluster's side of a join by a pre-shared token. Many machines hold one, often clones with one host name, and
 * nobody watches: so a name is claimed before it is given, and the machine that has claimed it may ask again.
 */
import type { Backend } from "#base/backend.ts";
import { StatusError } from "#base/errors.ts";
import type { AdmissionOptions, JoinAnswer, JoinRequest } from "./admission.ts";
import { admit, checkRole, nameTaken } from "./admission.ts";
import type { ProofAnswer, ProofRequest } from "./shared-token.ts";
import { findSharedToken, proofOf, unknownSharedToken } from "./shared-token.ts";
import { changeStored, readStored } from "./stored-json.ts";
import { hashSecret, opens } from "./token.ts";

interface Claim {
  secretHash: string;
  atMs: number;
}

const claimPrefix = "/trivet/name-claims/";
/** By then the Node holds the name, and deleting the Node frees it. */
const claimHoldsMs = 10 * 60_000;

export async function proveCluster(
  options: AdmissionOptions,
  { tokenId, nonce }: ProofRequest,
): Promise<ProofAnswer> {
  const { proofKey } = await findSharedToken(options.backend, tokenId);
  const authorityCertificate = options.authorities.cluster.certificate;
  return { authorityCertificate, proof: proofOf(proofKey, nonce, authorityCertificate) };
}

export async function admitBySharedToken(
  options: AdmissionOptions,
  request: JoinRequest,
  claim: string,
): Promise<JoinAnswer> {
  const { name, role } = request;
  const token = await findSharedToken(options.backend, request.tokenId);
  if (!opens(token, request.secret)) throw unknownSharedToken();
  checkRole(role);
  if (token.role === "worker" && role !== "worker")
    throw new StatusError(
      "Forbidden",
      `this token admits workers only, not a ${role} node: set "role: worker"`,
    );
  const member = (await options.membership.members()).find((each) => each.name === name);
  if ((member !== undefined && role === "worker") || (await options.nodes.exists(name)))
    throw nameTaken(name);
  const nowMs = options.nowMs();
  await changeStored<Claim>(options.backend, claimPrefix + name, (held) => {
    const isOwn = held !== undefined && opens(held, claim);
    const isFree = member === undefined && (held === undefined || held.atMs + claimHoldsMs < nowMs);
    if (!isOwn && !isFree) throw nameTaken(name);
    return { secretHash: hashSecret(claim), atMs: nowMs };
  });
  // Its grant never arrived, so it has never run.
  if (member !== undefined) await options.membership.remove(member.id);
  return admit(options, request);
}

export async function isClaimed(backend: Backend, name: string): Promise<boolean> {
  return (await readStored(backend, claimPrefix + name)) !== undefined;
}

export function releaseName(backend: Backend, name: string): Promise<void> {
  return changeStored(backend, claimPrefix + name, () => undefined);
}
