/**
 * Builds the dependencies of the management API: the routes under /trivet/v1/ that the CLI calls for status, membership
 * changes, certificate renewal and failover tests (`trivet drill`). Most are delegated to `replica`, this node's member
 * of the Raft datastore.
 */
import type { AddonHost } from "#addons/manager/host.ts";
import type { ManagementOptions } from "#cluster/membership/management.ts";
import { createNodeDirectory } from "#cluster/membership/node-directory.ts";
import { expiryWarnings } from "#cluster/pki/certificates.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { StatusError } from "#lib/base/errors.ts";
import { version } from "#lib/base/version.ts";
import { composeStatus, replicaWarnings } from "#ops/status/compose-status.ts";
import type { ControlPlaneContext, StartupPhase } from "./context.ts";
import { etcdEndpoint } from "./etcd-api.ts";

/** Limits the Node read, so that `trivet status` responds within a second even if the datastore is busy. */
const nodeTimeoutMs = 700;

export function managementOptions(
  node: ControlPlaneContext,
  phase: () => StartupPhase,
  apiWarnings: () => Promise<string[]>,
): ManagementOptions {
  const { identity, replica, currentPki: certificates, mesh, logger } = node;
  const client = (): ApiClient => {
    const { services } = phase();
    if (services === undefined) throw new StatusError("ServiceUnavailable", "the API server is starting");
    return services.client;
  };
  const nodes = createNodeDirectory(client, replica, identity.ports.api);
  const readOwnNode = () => withTimeout(nodes.get(identity.name), nodeTimeoutMs).catch(() => undefined);
  return {
    backend: replica.backend,
    links: mesh?.attach(replica.backend),
    get authorities() {
      return certificates.pki.trust.settled;
    },
    nodes,
    settings: identity.settings,
    version,
    nowMs: () => systemClock.nowMs(),
    membership: {
      members: async () => (await replica.status()).members,
      hasQuorum: async () => {
        const { failuresToQuorumLoss, external } = await replica.status();
        return external !== undefined || failuresToQuorumLoss >= 0;
      },
      add: (member) => replica.addMember(member),
      remove: (id) => replica.removeMember(id),
      checkRemoval: (id) => replica.checkRemoval(id),
      setVoters: (voters) => replica.setVoters(voters),
    },
    drill: {
      status: () => replica.status(),
      outage: (durationMs) => replica.outage(durationMs),
      transferLeadership: () => replica.transferLeadership(),
      logError: (message, error) => logger.error(message, { error: String(error) }),
    },
    renewCertificates() {
      const current = phase();
      if (current.name === "running") return current.renewCertificates();
      throw new StatusError("ServiceUnavailable", "the node is starting: try again when it is ready");
    },
    async status() {
      const datastore = await replica.status();
      // Without a quorum, reading the Node would only delay the response.
      const ownNode = datastore.ready ? await readOwnNode() : undefined;
      const current = phase();
      const { addons, backups, undoJournal } = current.services ?? {};
      const undoHistory = undoJournal?.reach();
      const hasStarted = current.name === "running";
      const apiAddress = hasStarted ? current.apiAddress : undefined;
      const warnings = [
        ...replicaWarnings(datastore),
        ...expiryWarnings(expiringAuthorities(certificates.pki), systemClock.nowMs()),
        ...(hasStarted ? current.rotation.warnings() : []),
        ...(await apiWarnings()),
        ...(addons?.warnings() ?? []),
      ];
      return {
        ...composeStatus(identity.name, datastore, { node: ownNode, hasStarted }),
        addons: addonNames(addons),
        etcdApi: etcdEndpoint(identity),
        addonNotes: [node.hostAddress, apiAddress, addons, mesh].flatMap((each) => each?.notes() ?? []),
        ...backups?.status(),
        ...(undoHistory && { undoHistory }),
        ...(warnings.length > 0 && { warnings }),
      };
    },
  };
}

function addonNames(host: AddonHost | undefined): { enabled: string[]; disabled: string[] } {
  const all = host?.list() ?? [];
  const names = (enabled: boolean): string[] =>
    all.filter((each) => each.enabled === enabled).map((each) => each.name);
  return { enabled: names(true), disabled: names(false) };
}

function expiringAuthorities({ trust: { signer } }: NodePki): Record<string, string> {
  return { "the cluster CA": signer.cluster.certificate, "the datastore CA": signer.peer.certificate };
}
