/**
 * Creates a new cluster or joins an existing one, and writes this node's identity (node.json) and keys. A node joins as
 * a control-plane node, a worker or a witness, which runs only a datastore replica. Nothing is written until the
 * cluster has admitted the node.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { FatalError, hasReason } from "#lib/base/errors.ts";
import { createRequest } from "#cluster/pki/certificates.ts";
import { clockOffsetWarning } from "#cluster/state/clock-problems.ts";
import type { NodeIdentity, NodePorts } from "#cluster/state/identity.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import { forgetLastMembership } from "#cluster/state/last-membership.ts";
import { postToCluster } from "./join-client.ts";
import type { NodeTaint } from "#cluster/state/node-taints.ts";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { writeAuthorities } from "#cluster/pki/key-state.ts";
import { writeJoinedKeys } from "#cluster/pki/issued-keys.ts";
import type { UsedNetwork } from "#cluster/state/range-overlaps.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { validate } from "#lib/base/validate.ts";
import { joinResponseSchema } from "./join-messages.ts";
import type { JoinResponse, JoinRequest } from "./join-messages.ts";

export interface NewNode extends Pick<NodeIdentity, "addressDevice" | "previousDevice"> {
  dataDir: string;
  name: string;
  address: string;
  /** The host's address in the other IP family. It is used if the cluster's nodes use that family. */
  otherAddress?: string;
  /** True if the user set the address, instead of it being detected. */
  addressGiven?: boolean;
  failureDomain: string;
  ports: NodePorts;
  taints?: NodeTaint[];
  /** Chooses the address for a join through this endpoint. If absent, `address` is used. */
  addressTowards?(endpoint: string): Promise<JoinAddress>;
  warn?(message: string): void;
}

export interface JoinAddress {
  address: string;
  /** Set if the address is not the machine's default. */
  device?: string;
  machineAddresses: string[];
  usedNetworks?: UsedNetwork[];
}

/** An endpoint of a cluster whose CA has been verified, and the credentials to join with. */
export interface JoinTarget {
  endpoint: string;
  /** The CA certificate. */
  authority: string;
  credentials: Pick<JoinRequest, "tokenId" | "secret" | "claim">;
}

/** Creates the identity and keys of the first node of a new cluster. */
export async function createCluster(
  node: NewNode,
  settings: NodeIdentity["settings"],
  initial?: NodeIdentity["initial"],
): Promise<NodeIdentity> {
  const identity: NodeIdentity = { ...identityOf(node, settings), ...(initial && { initial }) };
  requireNoDatastore(node.dataDir);
  forgetLastMembership(node.dataDir);
  // Write the identity last. Without it the node does not exist, so an interrupted attempt starts over.
  writeAuthorities(node.dataDir, await createAuthorities());
  writeIdentity(node.dataDir, identity);
  return identity;
}

/** Joins the cluster and writes this node's files. Throws a StatusError if the cluster rejects the join or is unreachable. */
export async function joinVerifiedCluster(
  node: NewNode,
  target: JoinTarget,
  role: NodeRole,
  version: string,
): Promise<NodeIdentity> {
  const { endpoint } = target;
  const { response, request, csr, device } = await requestAdmission(node, target, { role, version });
  const admission = validate(joinResponseSchema, response, "the join response");
  const warning = clockOffsetWarning(Date.now(), admission.timeMs);
  if (warning !== undefined) node.warn?.(warning);
  const identity: NodeIdentity = {
    ...identityOf(node, admission.settings),
    role,
    address: request.address,
    ...(device !== undefined && { addressDevice: device }),
    endpoints: [...new Set([endpoint, ...admission.endpoints])],
    ...grantOf(admission),
    ...(admission.controlPlane?.epoch !== undefined && { epoch: admission.controlPlane.epoch }),
  };
  if (admission.controlPlane !== undefined)
    writeAuthorities(node.dataDir, admission.controlPlane.authorities);
  if (admission.worker !== undefined && csr !== undefined)
    writeJoinedKeys(node.dataDir, "worker", {
      ca: admission.worker.authorityCertificate,
      cert: admission.worker.agentCertificate,
      key: csr.key,
    });
  if (admission.witness !== undefined && csr !== undefined)
    writeJoinedKeys(node.dataDir, "witness", {
      ca: admission.witness.peerAuthorityCertificate,
      cert: admission.witness.peerCertificate,
      key: csr.key,
    });
  forgetLastMembership(node.dataDir);
  writeIdentity(node.dataDir, identity);
  return identity;
}

/** Sends the join request, and writes nothing. `device` is set if the admitted address is not the machine's default. */
export async function requestAdmission(
  node: NewNode,
  { endpoint, authority, credentials }: JoinTarget,
  fields: Pick<JoinRequest, "role" | "version" | "dryRun">,
) {
  const { role } = fields;
  const csr =
    role === "control-plane"
      ? undefined
      : await createRequest(role === "worker" ? `system:node:${node.name}` : node.name);
  const { device, ...addresses }: Partial<JoinAddress> = (await node.addressTowards?.(endpoint)) ?? {};
  const request: JoinRequest = {
    ...credentials,
    ...fields,
    name: node.name,
    address: node.address,
    ...addresses,
    peerPort: node.ports.peer,
    apiPort: node.ports.api,
    failureDomain: node.failureDomain,
    ...(csr === undefined ? {} : { certificateRequest: csr.request }),
    taints: node.taints ?? [],
  };
  const sendRequest = () => postToCluster(endpoint, "join", request, authority);
  const response = await sendRequest().catch((error: unknown) => {
    // Retry in the other IP family, because only the cluster knows which family its nodes use.
    if (!hasReason(error, "Invalid") || node.otherAddress === undefined) throw error;
    request.address = node.otherAddress;
    return sendRequest();
  });
  return { response, request, csr, device: request.address === addresses.address ? device : undefined };
}

/** Returns the identity of a control-plane node that has no peers and has not started yet. */
export function identityOf(node: NewNode, settings: NodeIdentity["settings"]): NodeIdentity {
  return {
    format: 1,
    name: node.name,
    role: "control-plane",
    address: node.address,
    ...(node.addressGiven && { addressGiven: true }),
    ...(node.addressDevice && { addressDevice: node.addressDevice }),
    ...(node.previousDevice && { previousDevice: node.previousDevice }),
    failureDomain: node.failureDomain,
    ports: node.ports,
    settings,
    endpoints: [],
    state: "creating",
  };
}

function grantOf({ controlPlane, witness }: JoinResponse): Pick<NodeIdentity, "grant"> {
  const grant = (controlPlane ?? witness)?.grant;
  return grant === undefined ? {} : { grant };
}

/** Prevents new keys next to an existing datastore, which would lock out every client that trusts the old keys. */
export function requireNoDatastore(dataDir: string): void {
  if (existsSync(join(dataDir, "replica")))
    throw new FatalError(
      "badDataDir",
      `${dataDir} has a datastore but no node.json: restore node.json, or run "trivet reset --yes --keep-volumes" to start over`,
    );
}
