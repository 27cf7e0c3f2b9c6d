/**
 * Gives `trivet upgrade` access to the cluster, depending on the local node's role. A control-plane node can inspect
 * and upgrade all nodes. A worker sees only the Kubernetes version and its replicated volumes. A witness, which only
 * votes in the datastore, sees only the datastore's members.
 */
import * as v from "valibot";
import { splitHostPort } from "#lib/base/host-port.ts";
import { validate } from "#lib/base/validate.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { listReplicatedVolumes, listReplicatedVolumesOn } from "#kube/client/replicated-volumes.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { listCopyIds } from "#cluster/state/volume-copies.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { nodeHealth } from "./health.ts";
import type { Health } from "./health.ts";
import { connectToUpgradeEndpoint, issueCredentials } from "./endpoint-client.ts";
import type { Endpoint } from "./endpoint-client.ts";
import type { RemovedApi } from "./plan.ts";
import { findRemovedApis } from "./removed-apis.ts";
import { remoteSteps } from "./step-stream.ts";
import type { NodeSteps } from "./steps.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";
import { nodeStatusSchema, readStatus } from "#ops/status/node-status.ts";
import { readWitnessStatus } from "#ops/status/witness-status.ts";
import { NodeApiClient, withNodeApiClient } from "./node-api-client.ts";

export interface ClusterView {
  health(): Promise<Health>;
  kubernetesVersion?: string;
  /** Present only on a control-plane node. */
  admin?: {
    client: ApiClient;
    /** With `names`, returns only those nodes. */
    otherNodes(names?: readonly string[]): Promise<NodeSteps[]>;
    removedApis(targetApis: readonly string[]): Promise<RemovedApi[]>;
  };
  close?(): Promise<void>;
}

const versionSchema = v.object({ gitVersion: v.string() });
const datastoreStatusSchema = v.pick(nodeStatusSchema, ["highAvailability"]);

const emptyHealth: Health = { leader: "", members: [], nodes: [], pods: [] };

/** The view that is used if the local node is not responding. */
export const emptyClusterView: ClusterView = { health: () => Promise.resolve(emptyHealth) };

export async function openClusterView(dataDir: string, identity: NodeIdentity): Promise<ClusterView> {
  if (identity.role === "witness") return { health: () => witnessHealth(dataDir) };
  const version = await withNodeApiClient(dataDir, identity, ({ client }) => client.getPath("/version"));
  const { gitVersion } = validate(versionSchema, version, "the API server's version");
  if (identity.role === "worker")
    return { health: () => workerHealth(dataDir, identity), kubernetesVersion: gitVersion };
  const { members } = (await readStatus(dataDir)).highAvailability;
  // Use all API servers, because each one restarts during the upgrade.
  const endpoints = members.filter(({ online }) => online).flatMap(({ apiAddress }) => apiAddress || []);
  const api = new NodeApiClient(dataDir, identity, { endpoints });
  const metricsOf = (endpoint: string) =>
    withNodeApiClient(dataDir, identity, (server) => server.metrics(), { endpoints: [endpoint] });
  return {
    kubernetesVersion: gitVersion,
    health: async () => ({
      nodes: (await api.nodes()).map(nodeHealth),
      pods: await api.pods(),
      volumes: await listReplicatedVolumes(api.client),
      ...datastoreHealth(
        validate(
          datastoreStatusSchema,
          await api.client.getPath("/trivet/v1/status"),
          "the cluster's status",
        ),
      ),
    }),
    admin: {
      client: api.client,
      async otherNodes(names) {
        const isSelected = ({ name }: Endpoint): boolean =>
          name !== identity.name && (names?.includes(name) ?? true);
        const { cluster, peer } = readAuthorities(dataDir);
        const kubelets = (await kubeletEndpoints(api)).filter(isSelected);
        const witnesses = members
          .filter(({ witness }) => witness)
          .map(witnessEndpoint)
          .filter(isSelected);
        const roleOf = (name: string): NodeRole =>
          members.some((each) => each.name === name) ? "control-plane" : "worker";
        return [
          ...upgradeClientsFor(kubelets, await issueCredentials(cluster), roleOf),
          ...upgradeClientsFor(witnesses, await issueCredentials(peer), () => "witness"),
        ];
      },
      removedApis: (targetApis) =>
        findRemovedApis(api.client, targetApis, async () =>
          (await Promise.all(endpoints.map(metricsOf))).join("\n"),
        ),
    },
    close: () => api.close(),
  };
}

async function workerHealth(dataDir: string, identity: NodeIdentity): Promise<Health> {
  if (listCopyIds(dataDir).length === 0) return emptyHealth;
  const volumes = await withNodeApiClient(dataDir, identity, ({ client }) =>
    listReplicatedVolumesOn(client, identity.name),
  );
  return { ...emptyHealth, volumes };
}

async function witnessHealth(dataDir: string): Promise<Health> {
  const status = await readWitnessStatus(dataDir);
  if (status === undefined) throw new Error("the witness is not responding");
  return { ...emptyHealth, ...datastoreHealth(status) };
}

function datastoreHealth({
  highAvailability,
}: Pick<NodeStatus, "highAvailability">): Pick<Health, "leader" | "members"> {
  const { leader, members, external } = highAvailability;
  return { leader, members: external === undefined ? members : [] };
}

async function kubeletEndpoints(api: NodeApiClient): Promise<Endpoint[]> {
  return (await api.nodes()).flatMap((node) => {
    const { name, version } = nodeHealth(node);
    const host = node.status?.addresses?.find(({ type }) => type === "InternalIP")?.address;
    const port = node.status?.daemonEndpoints?.kubeletEndpoint?.Port;
    return version === undefined || host === undefined || port === undefined ? [] : [{ name, host, port }];
  });
}

export function witnessEndpoint({ name, address }: { name: string; address: string }): Endpoint {
  return { name, ...splitHostPort(address) };
}

function upgradeClientsFor(
  endpoints: Endpoint[],
  credentials: TlsCredentials,
  roleOf: (name: string) => NodeRole,
): NodeSteps[] {
  return endpoints.map((endpoint) =>
    remoteSteps({ name: endpoint.name, role: roleOf(endpoint.name) }, () =>
      connectToUpgradeEndpoint(endpoint, credentials),
    ),
  );
}
