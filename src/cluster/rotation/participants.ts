/**
 * Lists the nodes that take part in a key rotation. Upstream kubelets and hollow nodes do not. Nor does a control-plane node
 * that a recovery or a restore has dropped from the datastore, because it may be lost.
 */
import { listMachines } from "#cluster/pki/machine-records.ts";
import type { Client } from "#kube/client/types.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { nodes as nodesResource } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { parseKubeletVersion } from "#lib/base/version.ts";
import type { Participant } from "./messages.ts";
import type { RotationOptions } from "./options.ts";
import { readReports } from "./records.ts";
import type { NodeReport } from "./records.ts";

export async function listParticipants(
  replica: RotationOptions["replica"],
  client: Client,
): Promise<(Participant & Pick<NodeReport, "publicKey">)[]> {
  // Read the members after a linearizable read, so that a node that was just removed is not among them.
  const reports = await readReports(replica.backend);
  const [{ members, external }, { items }, machines] = await Promise.all([
    replica.status(),
    client.list<Node>(nodesResource),
    listMachines(replica.backend),
  ]);
  const machinesByName = Map.groupBy(machines, ({ name }) => name);
  // A Node without a record has not checked in yet, and no rotation may leave it behind.
  const mayBeWorker = (name: string): boolean =>
    !members.some((each) => each.name === name) &&
    (machinesByName.get(name)?.some(({ isCurrent, role }) => isCurrent && role !== "control-plane") ?? true);
  const workers = items.filter(
    ({ metadata, status }) =>
      parseKubeletVersion(status?.nodeInfo?.kubeletVersion) !== undefined && mayBeWorker(metadata.name),
  );
  const nodes: Participant[] = [
    ...members.map(({ name, witness, online, role }): Participant => ({
      name,
      role: witness ? "witness" : "control-plane",
      isOnline: online,
      isVoter: external === undefined && role === "voter",
    })),
    ...workers.map((node): Participant => ({
      name: node.metadata.name,
      role: "worker",
      isOnline: isReady(node),
      isVoter: false,
    })),
  ];
  return nodes.map((node) => {
    const { position, publicKey, error } = reports.get(node.name) ?? {};
    return { ...node, position, publicKey, error };
  });
}
