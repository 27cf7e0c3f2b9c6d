/**
 * Finds out whether the cluster has excluded this node, and what the administrator must run then. A removed node cannot
 * tell on its own: it sees a lost quorum or an unreachable API, or it is the only voter of a cluster that has moved on.
 */
import * as v from "valibot";
import { epochPath } from "#cluster/membership/epoch-route.ts";
import { readIssuedKeys } from "#cluster/pki/issued-keys.ts";
import type { IssuedRole } from "#cluster/pki/issued-keys.ts";
import { readTrust } from "#cluster/pki/key-state.ts";
import { callServer, RefusedError, sendCheckIn } from "#cluster/rotation/check-in/client.ts";
import { deliverySchema } from "#cluster/rotation/messages.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { equalJson } from "#lib/base/json.ts";
import { parseJson } from "#lib/base/validate.ts";

const rejoin = 'run "trivet reset --yes --keep-volumes", and join the machine again';
const removed = `this node was removed from the cluster: ${rejoin}`;
const timeoutMs = 1500;

/** `endpoints` are those of other nodes' API servers. Returns undefined if none of them objects to this node in time. */
export function findExclusion(
  dataDir: string,
  identity: NodeIdentity,
  endpoints: readonly string[],
): Promise<string | undefined> {
  const signal = AbortSignal.timeout(timeoutMs);
  const { role } = identity;
  if (role !== "control-plane") return checkIn(dataDir, { ...identity, role }, endpoints, signal);
  const objections = endpoints.map(
    async (endpoint) => (await askServer(dataDir, identity, endpoint, signal)) ?? Promise.reject(new Error()),
  );
  return Promise.any(objections).catch(() => undefined);
}

/** Cross-certificates let the node verify a server that has newer keys. */
async function askServer(
  dataDir: string,
  { name: node, epoch: ownEpoch = 0 }: NodeIdentity,
  endpoint: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { bundles, position } = readTrust(dataDir);
  const post = async (path: string): Promise<Uint8Array> =>
    (await callServer(endpoint, { path, ca: bundles.cluster, servername: "kubernetes", signal }, { node }))
      .body;
  const { epoch } = parseJson(v.object({ epoch: v.number() }), await post(epochPath), endpoint);
  if (epoch > ownEpoch) return removed;
  const delivery = parseJson(deliverySchema, await post("/trivet/v1/keys/box"), endpoint);
  return delivery.position.generation > position.generation && delivery.box === undefined
    ? `the cluster has replaced its keys without this node: ${rejoin}`
    : undefined;
}

/** Discards the keys in the response, which the server does not store either. */
async function checkIn(
  dataDir: string,
  node: NodeIdentity & { role: IssuedRole },
  endpoints: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const keys = readIssuedKeys(dataDir, node.role);
  try {
    const { status } = await sendCheckIn({ ...node, keys, force: false, signal }, endpoints);
    // The running node may have replaced its key meanwhile.
    return status === "revoked" && equalJson(keys, readIssuedKeys(dataDir, node.role)) ? removed : undefined;
  } catch (error) {
    const { errors = [] } = ((error as Error).cause ?? {}) as Partial<AggregateError>;
    const refusal = errors.find((each) => each instanceof RefusedError);
    // Nothing authenticates a refusal, so the advice is conditional.
    return (
      refusal &&
      `the control plane rejects this node (${refusal.message}): if the cluster was restored or recovered, ${rejoin}`
    );
  }
}
