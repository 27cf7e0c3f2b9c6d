/**
 * The client side of an unattended join with a pre-shared token. The cluster may not exist yet, and other nodes may be
 * joining at the same time.
 */
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { StatusError } from "#lib/base/errors.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { postToCluster } from "./join-client.ts";
import type { JoinTarget, NewNode } from "./join.ts";
import { joinVerifiedCluster, requestAdmission, requireNoDatastore } from "./join.ts";
import type { ProofRequest, SharedToken } from "./shared-token.ts";
import { proofResponseSchema, computeProof } from "./shared-token.ts";
import type { NodeRole } from "#cluster/state/token.ts";

export interface SharedJoinOptions {
  node: NewNode;
  role: NodeRole;
  version: string;
  token: SharedToken;
  /** The HOST:PORT addresses to try, in order. */
  endpoints: readonly string[];
  /** Waits between two rounds of attempts. A rejection aborts the join. */
  pause(reason: string): Promise<void>;
}

/** Retries until the join succeeds, the cluster rejects it, or no endpoint belongs to the token's cluster. */
export async function joinBySharedToken(options: SharedJoinOptions): Promise<NodeIdentity> {
  const { node, role, version } = options;
  requireNoDatastore(node.dataDir);
  for (;;) {
    const outcome = await tryEndpoints(options, async (target) => {
      writeFileAtomicSync(claimPath(node), target.credentials.claim!);
      return joinVerifiedCluster(node, target, role, version);
    });
    if (typeof outcome === "string") await options.pause(outcome);
    else {
      rmSync(claimPath(node));
      return outcome;
    }
  }
}

/** Rejects if the join would be refused, and changes nothing. Calls `onRetry` instead of trying again. */
export async function previewSharedJoin(
  options: Omit<SharedJoinOptions, "pause">,
  onRetry: (reason: string) => void,
): Promise<void> {
  const { node, role, version } = options;
  const outcome = await tryEndpoints(options, (target) =>
    requestAdmission(node, target, { role, version, dryRun: true }),
  );
  if (typeof outcome === "string") onRetry(outcome);
}

/** Returns the first result of `attempt`, or the reason to try again later. */
async function tryEndpoints<T extends object>(
  { node, token, endpoints }: Omit<SharedJoinOptions, "pause">,
  attempt: (target: JoinTarget) => Promise<T>,
): Promise<T | string> {
  const claim = readIfExists(claimPath(node)) ?? randomBytes(16).toString("hex");
  const credentials = { tokenId: token.id, secret: token.secret, claim };
  const failures: StatusError[] = [];
  for (const endpoint of endpoints) {
    let authority: string | undefined;
    try {
      authority = await fetchVerifiedCa(endpoint, token);
      return await attempt({ endpoint, authority, credentials });
    } catch (error) {
      // A rejection by an unverified server is not final, so try the other endpoints.
      if (!(error instanceof StatusError) || (authority !== undefined && !isRetryableJoinError(error)))
        throw error;
      failures.push(error);
    }
  }
  if (!failures.some(isRetryableJoinError)) throw failures[0];
  return [...new Set(failures.map(({ message }) => message))].join("; ");
}

/** Reports whether a later retry may succeed. */
export function isRetryableJoinError({ code, reason }: StatusError): boolean {
  return code >= 500 || code === 429 || reason === "Conflict";
}

/** Returns the CA certificate of an endpoint that proves that it knows the token. */
export async function fetchVerifiedCa(
  endpoint: string,
  { id, proofKey }: SharedToken,
  kind: Pick<ProofRequest, "isChosen"> = {},
): Promise<string> {
  const request: ProofRequest = { tokenId: id, nonce: randomBytes(16).toString("hex"), ...kind };
  const response = await postToCluster(endpoint, "join/proof", request).catch((error: unknown) => {
    if (!(error instanceof StatusError && [403, 404].includes(error.code))) throw error;
    throw new StatusError("BadRequest", `${endpoint} is not the API server of a Trivet cluster`);
  });
  if (
    v.is(proofResponseSchema, response) &&
    response.proof === computeProof(proofKey, request.nonce, response.authorityCertificate)
  )
    return response.authorityCertificate;
  throw new StatusError(
    "Unauthorized",
    `${endpoint} failed to prove that it knows the token: it is not your cluster`,
  );
}

/** The claim is a random ID of this host. It is saved so that, if a response is lost, the cluster recognizes the host in a later run too. */
function claimPath({ dataDir }: NewNode): string {
  return join(dataDir, "join-claim");
}
