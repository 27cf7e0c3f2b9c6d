/**
 * Adapts an external etcd to ReplicaHandle, the interface through which a node normally uses its member of the built-in
 * Raft datastore. Operations that only the built-in datastore has (voter management, backups, recovery) are rejected
 * with a pointer to etcd's own tools.
 */
import { createHash } from "node:crypto";
import { firstClusterCertificate } from "#cluster/pki/authorities.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { DatastoreSettings, NodeIdentity } from "#cluster/state/identity.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { clusterTls } from "#cluster/pki/renewal.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { refuseOldServer } from "#kube/client/server-release.ts";
import { EtcdBackend } from "#datastore/etcd/client-backend.ts";
import type { EtcdHealth } from "#datastore/etcd/client-health.ts";
import { failuresToQuorumLoss } from "#datastore/etcd/client-health.ts";
import type { BackendStatus } from "#lib/backend/backend.ts";
import type { MemberRecord, ReplicaHandle, ReplicaStatus } from "#datastore/replica/types.ts";
import { retry } from "#lib/async/wait.ts";

const statusIntervalMs = 500;
const retryIntervalMs = 2_000;

export async function openExternalDatastore(
  identity: NodeIdentity,
  settings: DatastoreSettings,
  pki: NodePki,
  logger: Logger,
): Promise<ReplicaHandle> {
  const clusterId = digest(firstClusterCertificate(pki.trust.signer));
  const memberId = memberIdOf(identity.name);
  const { endpoints, prefix, ca, cert, key } = settings;
  const backend = await EtcdBackend.open({
    endpoints,
    prefix,
    clusterId,
    tls: {
      ...(ca === undefined ? {} : { ca }),
      ...(cert === undefined ? {} : { cert }),
      ...(key === undefined ? {} : { key }),
    },
    member: {
      id: memberId,
      name: identity.name,
      apiAddress: joinHostPort(identity.address, identity.ports.api),
      failureDomain: identity.failureDomain,
    },
    logger,
  });
  const unsupported = (summary: string) => async (): Promise<never> => {
    throw new StatusError(
      "NotImplemented",
      `${summary}: the datastore is external (${endpoints.join(", ")}), so use etcd's own tools`,
    );
  };
  let lastStatus: BackendStatus;
  try {
    lastStatus = await backend.status();
    const others = lastStatus.members.filter(({ id, online }) => online && id !== memberId);
    await Promise.all(others.map((member) => refuseOldMember(member, pki)));
  } catch (error) {
    await backend.close();
    throw error;
  }
  const status = async (): Promise<ReplicaStatus> => {
    const { health } = backend;
    let problem = describeQuorumLoss(health);
    // If etcd does not respond, report the last known status together with the error.
    if (problem === undefined)
      await backend.status().then(
        (current) => (lastStatus = current),
        (error: unknown) => {
          if (!(error instanceof StatusError)) throw error;
          problem = error.message;
        },
      );
    return statusOf(lastStatus, health, endpoints, clusterId, problem);
  };
  return {
    backend,
    memberId,
    clusterId,
    port: 0,
    addMember: async (newMember) => {
      const { members } = await status();
      if (members.some(({ name, online }) => name === newMember.name && online))
        throw new StatusError("Conflict", `a member named ${newMember.name} already exists`);
      const member: MemberRecord = { witness: false, ...newMember, id: memberIdOf(newMember.name) };
      if (member.witness) return unsupported("cannot add a witness")();
      return { clusterId, member, peers: [...members, member] };
    },
    removeMember: (id) => backend.removeMember(id),
    checkRemoval: async () => undefined,
    updateMember: async () => undefined,
    transferLeadership: () => backend.resign(),
    setVoters: unsupported("cannot set the number of voters"),
    offerToHoldVirtualIp: (durationMs) => backend.offerToHoldVirtualIp(durationMs),
    members: async () => (await status()).members,
    status,
    metrics: async () => "",
    onStatus: (callback) => watchStatus(status, callback),
    setTls: async () => undefined,
    stop: () => backend.close(),
    outage: unsupported("cannot stop the replica"),
    backup: unsupported("cannot create a backup"),
    survey: unsupported("cannot inspect the replica"),
    recover: unsupported("cannot recover the cluster"),
    kill: () => backend.close(),
  };
}

/** These nodes share nothing but etcd, so their API servers stand in for a handshake. */
async function refuseOldMember(
  { name, apiAddress }: { name: string; apiAddress: string },
  pki: NodePki,
): Promise<void> {
  const transport = httpsTransport({
    endpoints: [apiAddress],
    credentials: () => clusterTls(pki, "agent"),
    serverName: "kubernetes",
  });
  await refuseOldServer(name, transport.handler).finally(() => transport.close());
}

function statusOf(
  lastStatus: BackendStatus,
  health: EtcdHealth,
  endpoints: string[],
  clusterId: string,
  problem: string | undefined,
): ReplicaStatus {
  const failures = problem === undefined ? failuresToQuorumLoss(health) : -1;
  return {
    ...lastStatus,
    ready: lastStatus.ready && problem === undefined,
    clusterId,
    logBytes: 0,
    failuresToQuorumLoss: failures,
    highlyAvailable: failures >= 1 && lastStatus.members.filter(({ online }) => online).length > 1,
    members: lastStatus.members.map((each) => ({ ...each, witness: false })),
    voterTarget: 0,
    decisions: [],
    writeProblem: problem,
    external: { endpoints, ...health },
  };
}

/** Retries for as long as the etcd is unavailable, and logs each new reason. */
export function openWhenAvailable(
  open: () => Promise<ReplicaHandle>,
  logger: Logger,
): Promise<ReplicaHandle> {
  let logged: string | undefined;
  const retryOn = (error: unknown): boolean => {
    // A write times out if the member that received it dies.
    if (!hasReason(error, "ServiceUnavailable", "Timeout")) return false;
    if (error.message !== logged) logger.warn("waiting for the datastore", { error: error.message });
    logged = error.message;
    return true;
  };
  return retry(open, { timeoutMs: Infinity, intervalMs: retryIntervalMs, retryOn });
}

function describeQuorumLoss(health: EtcdHealth): string | undefined {
  if (failuresToQuorumLoss(health) >= 0) return undefined;
  const { members, alive, failures } = health;
  const details = failures.length === 0 ? "" : ` (${failures.join("; ")})`;
  return `the external datastore has no leader: ${alive} of ${members} members are reachable${details}`;
}

function watchStatus(
  status: () => Promise<ReplicaStatus>,
  callback: (status: ReplicaStatus) => void,
): () => void {
  let last = "";
  let stopped = false;
  let busy = false;
  const poll = async (): Promise<void> => {
    if (busy) return;
    busy = true;
    // A failed poll reports nothing. The next successful poll picks up any change.
    const current = await status().catch(() => undefined);
    busy = false;
    if (stopped || current === undefined) return;
    const text = JSON.stringify([current.ready, current.leaderId, current.members, current.external]);
    if (text === last) return;
    last = text;
    callback(current);
  };
  const timer = setInterval(() => void poll(), statusIntervalMs);
  void poll();
  return () => {
    stopped = true;
    clearInterval(timer);
  };
}

function memberIdOf(name: string): string {
  return digest(`member ${name}`);
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 16);
}
