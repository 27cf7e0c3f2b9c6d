/**
 * Admits a node to the cluster: validates its join request and issues the credentials for its role. Runs on a
 * control-plane node, for both single-use and pre-shared join tokens.
 */
import { isIP } from "node:net";
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { dnsSubdomainErrors } from "#kube/kinds/names.ts";
import { epochOf } from "#datastore/replica/peers/revocations.ts";
import type { JoinGrant } from "#datastore/replica/types.ts";
import type { AddressDirectory } from "./address-claims.ts";
import { claimAddress, releaseAddress } from "./address-claims.ts";
import { agentCertificateOf } from "#cluster/pki/agent-certificates.ts";
import { signRequest } from "#cluster/pki/certificates.ts";
import type { ClusterSettings } from "#cluster/state/identity.ts";
import { bindNodeName, holderOf, memberGroupOf, readCredential } from "#cluster/pki/node-credentials.ts";
import type { Holder } from "#cluster/pki/node-credentials.ts";
import type { TaintedNodes } from "#cluster/state/node-taints.ts";
import { checkTaints, recordOwnedTaints } from "#cluster/state/node-taints.ts";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { cutOffReason } from "#cluster/state/range-overlaps.ts";
import { requirePrimaryFamily } from "#cluster/state/ranges.ts";
import type { HostDirectory } from "#cluster/state/reserved-hosts.ts";
import { allowedWorkerHosts } from "#cluster/state/reserved-hosts.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { witnessCertificateOf } from "#cluster/pki/witness-certificates.ts";
import { recordMachines } from "#cluster/pki/machine-records.ts";
import { nextEpoch } from "#cluster/pki/machines.ts";
import { writeReport } from "#cluster/rotation/records.ts";
import { surveyMachines } from "./machine-traces.ts";
import type { NodeTraces } from "./machine-traces.ts";
import type { JoinResponse, JoinRequest } from "./join-messages.ts";

export interface Member {
  id: string;
  name: string;
  address: string;
  online: boolean;
  witness?: boolean;
}

/** Manages the members of the datastore, for node joins and removals. */
export interface Membership {
  members(): Promise<Member[]>;
  /** Returns false while the built-in datastore cannot commit writes. */
  hasQuorum(): Promise<boolean>;
  add(member: {
    name: string;
    address: string;
    apiAddress: string;
    failureDomain: string;
    /** A witness runs only a datastore replica, without an API server or a kubelet. */
    witness: boolean;
  }): Promise<JoinGrant>;
  /** Sets the target number of voters: 3, 5 or 7. */
  setVoters(voters: number): Promise<void>;
  /** Idempotent. Rejects with Forbidden for the last member. */
  remove(id: string): Promise<void>;
  /** Rejects as `remove` would, but changes nothing. */
  checkRemoval(id: string): Promise<void>;
}

/** The cluster's Node objects. */
export interface NodeDirectory extends TaintedNodes, HostDirectory, AddressDirectory {
  exists(name: string): Promise<boolean>;
  list(): Promise<NodeTraces[]>;
  /** Deletes the Node object if it exists. */
  remove(name: string): Promise<void>;
  /** Returns the host:port of every API server. */
  apiEndpoints(): Promise<string[]>;
}

/** The list of nodes that may use the WireGuard mesh. */
export interface Links {
  /** Rejects if another node has the address. */
  admit(name: string, role: NodeRole, address: string): Promise<void>;
  has(name: string): boolean;
  remove(name: string): Promise<void>;
}

export interface AdmissionOptions {
  backend: Backend;
  /** Absent if traffic between nodes is not encrypted. */
  links?: Links | undefined;
  membership: Membership;
  nodes: NodeDirectory;
  authorities: Authorities;
  settings: ClusterSettings;
  version: string;
  nowMs(): number;
}

export async function admitNode(options: AdmissionOptions, request: JoinRequest): Promise<JoinResponse> {
  const cutOff = request.role !== "witness" && cutOffReason(options.settings, request.usedNetworks ?? []);
  if (cutOff)
    throw new StatusError("BadRequest", `${cutOff}: disconnect or renumber that network, and join again`);
  await options.links?.admit(request.name, request.role, request.address);
  try {
    await claimAddress(options, request);
    return { ...(await admitAsRole(options, request)), timeMs: options.nowMs() };
  } catch (error) {
    await options.links?.remove(request.name);
    await releaseAddress(options, request.name);
    throw error;
  }
}

async function admitAsRole(
  options: AdmissionOptions,
  request: JoinRequest,
): Promise<Omit<JoinResponse, "timeMs">> {
  const { authorities, settings } = options;
  const endpoints = await options.nodes.apiEndpoints();
  const { name, address, certificateRequest = "" } = request;
  const { epoch, bind } = await prepareBinding(options, request);
  if (request.role === "worker") {
    // An address that a dead node still holds is omitted, not rejected, because nodes are identified by name.
    const hosts = await allowedWorkerHosts(options, name, address);
    if (!hosts.includes(name))
      throw new StatusError(
        "Forbidden",
        `"${name}" is a name of the API server, a Service or another node: choose another with --name`,
      );
    const agentCertificate = await signRequest(
      authorities.cluster,
      certificateRequest,
      agentCertificateOf(name, hosts),
      options.nowMs(),
    );
    await bind(holderOf(agentCertificate));
    await recordOwnedTaints(options.backend, name, request.taints ?? []);
    // Workers must not receive the credentials of an external etcd, which grant access to the whole cluster.
    const { datastore: _, ...workerSettings } = settings;
    return {
      settings: workerSettings,
      endpoints,
      worker: { authorityCertificate: authorities.cluster.certificate, agentCertificate },
    };
  }
  // Sign before adding the member, so that an invalid request leaves no member behind.
  const peerCertificate =
    request.role === "witness"
      ? await signRequest(
          authorities.peer,
          certificateRequest,
          witnessCertificateOf(name, address, epoch),
          options.nowMs(),
        )
      : undefined;
  const grant = await options.membership.add({
    name,
    address: joinHostPort(address, request.peerPort),
    apiAddress: request.role === "witness" ? "" : joinHostPort(address, request.apiPort),
    failureDomain: request.failureDomain,
    witness: request.role === "witness",
  });
  // Bind the name to the new member's credentials, which revokes all other certificates with that name.
  const holder = peerCertificate
    ? holderOf(peerCertificate)
    : { memberGroup: memberGroupOf(grant.member.id, epoch) };
  await bind(holder).catch(async (error: unknown) => {
    await options.membership.remove(grant.member.id);
    throw error;
  });
  if (peerCertificate !== undefined) {
    const peerAuthorityCertificate = authorities.peer.certificate;
    return { settings, endpoints, witness: { peerAuthorityCertificate, peerCertificate, grant } };
  }
  return { settings, endpoints, controlPlane: { authorities, grant, ...(epoch > 0 && { epoch }) } };
}

/**
 * A machine that was never removed may still have the name, for example after a recovery. The new machine then gets a
 * new epoch, which tells the two apart and revokes the predecessor's peer certificate.
 */
async function prepareBinding(
  options: AdmissionOptions,
  { name, role, address }: JoinRequest,
): Promise<{ epoch: number; bind: (holder: Holder) => Promise<void> }> {
  const { backend } = options;
  const earlier = (await surveyMachines(options)).filter((each) => each.name === name);
  const predecessor = earlier.find(({ isCurrent }) => isCurrent);
  const [credential, joinedMs] = [await readCredential(backend, name), options.nowMs()];
  const epoch = earlier.some((each) => each.epoch >= epochOf(credential))
    ? nextEpoch(earlier, credential, joinedMs)
    : epochOf(credential);
  await recordMachines(backend, name, earlier);
  // A rotation would seal the new keys for the key in the predecessor's report.
  await writeReport(backend, name, undefined);
  async function bind(holder: Holder): Promise<void> {
    await recordMachines(backend, name, [
      ...(predecessor === undefined ? [] : [{ epoch: predecessor.epoch, removedMs: epoch }]),
      { epoch, role, address: canonicalAddress(address), joinedMs },
    ]);
    await bindNodeName(backend, name, { ...holder, role, epoch }, joinedMs);
  }
  return { epoch, bind };
}

export function checkJoinRequest(options: AdmissionOptions, request: JoinRequest): void {
  if (dnsSubdomainErrors(request.name).length > 0)
    throw new StatusError(
      "BadRequest",
      `"${request.name}" is not a valid node name: use lower-case letters, digits, "-" and ".", and begin and end each part with a letter or digit (choose one with --name)`,
    );
  if (isIP(request.address) === 0)
    throw new StatusError("BadRequest", `${JSON.stringify(request.address)} is not a valid IP address`);
  requirePrimaryFamily(request.address, options.settings);
  checkTaints(request.taints ?? []);
}
