/** The server side of `trivet add-node`: issues and redeems join tokens, which expire. */
import * as v from "valibot";
import { StatusError } from "#lib/base/errors.ts";
import type { AdmissionOptions } from "./admission.ts";
import { admitNode } from "./admission.ts";
import { fingerprint } from "#cluster/pki/certificates.ts";
import { requireAvailableNode } from "./former-member.ts";
import { claimName, nameTakenError, releaseName } from "./name-claims.ts";
import { sealProofKey } from "./proof-keys.ts";
import { encode, readStored } from "#cluster/state/stored-json.ts";
import type { TokenRecord } from "#cluster/state/token.ts";
import {
  checkToken,
  createToken,
  invalidTokenError,
  nodeRoleSchema,
  requireUsableToken,
  tokenRecordSchema,
} from "#cluster/state/token.ts";
import { parseJson } from "#lib/base/validate.ts";
import type { JoinResponse, JoinRequest } from "./join-messages.ts";

export const tokenPrefix = "/trivet/join-tokens/";
const ttlSecondsMax = 7 * 24 * 3600;
/** An external etcd accepts 128 operations in a transaction by default. The next token removes the rest. */
const maxRemovals = 100;

interface IssuedToken {
  fingerprint: string;
  endpoints: string[];
  expiresAt: string;
}

export const tokenRequestSchema = v.object({ role: nodeRoleSchema, ttlSeconds: v.number() });

const hex = (length: number) => v.pipe(v.string(), v.regex(/^[0-9a-f]*$/), v.length(length));
export const chosenTokenSchema = v.object({
  id: hex(16),
  secretHash: hex(64),
  proofKey: hex(64),
  role: nodeRoleSchema,
  isReusable: v.boolean(),
  /** Scripts ask for decades. The limit only keeps the expiry a valid date. */
  ttlSeconds: v.pipe(v.number(), v.minValue(0), v.maxValue(1e12)),
});

export async function issueToken(
  options: AdmissionOptions,
  request: v.InferOutput<typeof tokenRequestSchema>,
): Promise<IssuedToken & { token: string }> {
  if (!(request.ttlSeconds > 0 && request.ttlSeconds <= ttlSecondsMax))
    throw new StatusError("BadRequest", "the token TTL must be between 1 s and 7 days");
  const { record, token } = createToken(request.role, options.nowMs() + request.ttlSeconds * 1000);
  return { token, ...(await storeToken(options, record)) };
}

/** Replaces an earlier registration of the same token, so a TTL of 0 revokes it. */
export async function registerChosenToken(
  options: AdmissionOptions,
  { id, secretHash, proofKey, role, isReusable, ttlSeconds }: v.InferOutput<typeof chosenTokenSchema>,
): Promise<IssuedToken> {
  const token = { id, secretHash, proofKey: sealProofKey(options.authorities, proofKey), role, isReusable };
  return storeToken(options, { ...token, usedBy: "", expiresAtMs: options.nowMs() + ttlSeconds * 1000 });
}

/** Rejects with Unauthorized unless the token can still admit a node. */
export async function findChosenToken(options: AdmissionOptions, id: string): Promise<{ proofKey: string }> {
  const record = await readStored(options.backend, tokenPrefix + id, tokenRecordSchema);
  if (record?.proofKey === undefined) throw invalidTokenError("is not known to this cluster");
  requireUsableToken(record, options.nowMs());
  return { proofKey: record.proofKey };
}

async function storeToken(options: AdmissionOptions, record: TokenRecord): Promise<IssuedToken> {
  await removeExpiredTokens(options, options.nowMs());
  await options.backend.transact({
    compare: [],
    success: [{ type: "put", key: tokenPrefix + record.id, value: encode(record) }],
    failure: [],
  });
  return {
    fingerprint: fingerprint(options.authorities.cluster.certificate),
    endpoints: await options.nodes.apiEndpoints(),
    expiresAt: new Date(record.expiresAtMs).toISOString(),
  };
}

export async function admitByJoinToken(
  options: AdmissionOptions,
  request: JoinRequest,
): Promise<JoinResponse> {
  const key = tokenPrefix + request.tokenId;
  const found = (await options.backend.range({ key })).kvs[0];
  const record = checkToken(
    found === undefined ? undefined : parseJson(tokenRecordSchema, found.value, key),
    request.secret,
    options.nowMs(),
  );
  // MicroK8s has one token for all roles. No role has more privileges than a control-plane node.
  const admitsAnyRole = record.proofKey !== undefined && record.role === "control-plane";
  if (!admitsAnyRole && record.role !== request.role)
    throw new StatusError(
      "Forbidden",
      `the join token is for a ${record.role} node, not for a ${request.role}: use "trivet add-node${request.role === "control-plane" ? "" : ` --${request.role}`}"`,
    );
  const members = await options.membership.members();
  if (members.some((each) => each.name === request.name)) throw nameTakenError(request.name);
  await requireAvailableNode(options, request);
  if (record.isReusable) return claimNameAndAdmit(options, request);
  const used = await options.backend.transact({
    compare: [{ key, operator: "=", target: "mod", number: found?.modRevision ?? 0 }],
    success: [{ type: "put", key, value: encode({ ...record, usedBy: request.name }) }],
    failure: [],
  });
  if (!used.succeeded) throw new StatusError("Conflict", "the join token was just used by another node");
  try {
    return await claimNameAndAdmit(options, request);
  } catch (error) {
    // The join failed, so make the token usable again.
    await options.backend.transact({
      compare: [{ key, operator: "=", target: "mod", number: used.revision }],
      success: [{ type: "put", key, value: encode(record) }],
      failure: [],
    });
    throw error;
  }
}

/** Claims the name with the node's address, so that an interrupted join can be retried with another token. */
async function claimNameAndAdmit(options: AdmissionOptions, request: JoinRequest): Promise<JoinResponse> {
  const { name, address } = request;
  // The claim expires soon, because this join is interactive and the user may be correcting a wrong address.
  const nameClaim = { name, claim: address, isMemberName: false, ttlMs: 60_000 };
  await claimName(options.backend, { ...nameClaim, nowMs: options.nowMs() });
  try {
    return await admitNode(options, request);
  } catch (error) {
    await releaseName(options.backend, name);
    throw error;
  }
}

async function removeExpiredTokens(options: AdmissionOptions, nowMs: number): Promise<void> {
  const { kvs } = await options.backend.range({ key: tokenPrefix, end: tokenPrefix.slice(0, -1) + "0" });
  const expired = kvs.filter(
    (each) => parseJson(tokenRecordSchema, each.value, each.key).expiresAtMs < nowMs,
  );
  if (expired.length === 0) return;
  await options.backend.transact({
    compare: [],
    success: expired.slice(0, maxRemovals).map((each) => ({ type: "delete", key: each.key })),
    failure: [],
  });
}
