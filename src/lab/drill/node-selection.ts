/**
 * Chooses the nodes for a drill (a simulated node failure): the victim, which loses power, and the client, which probes
 * Services. The Raft datastore must keep its quorum. A witness only votes, so it cannot be the client.
 */
import type { HostStatus } from "../lab.ts";
import { defaultLabDir, labCommand } from "#lab/names.ts";

export interface DrillNodes {
  victim: string;
  wasLeader: boolean;
  client: string;
}

interface Datastore {
  leader: string;
  failuresToQuorumLoss: number;
  members: readonly { name: string; role: string; online: boolean }[];
}

type Host = Pick<HostStatus, "name" | "role" | "state" | "cutOffFrom">;

/** `requested` names the node to power off, and defaults to the leader. Throws with advice if no drill is possible. */
export function chooseDrillNodes(
  hosts: readonly Host[],
  datastore: Datastore,
  requested?: string,
  labDir = defaultLabDir,
): DrillNodes {
  const { leader, members, failuresToQuorumLoss } = datastore;
  const victim = requested ?? leader;
  const { state = "running" } = hosts.find(({ name }) => name === victim) ?? {};
  if (state !== "running")
    throw new Error(
      `${victim} is ${state}: run \`${labCommand(labDir, state === "paused" ? "resume" : "start", victim)}\` first`,
    );
  if (leader === "") throw new Error("the cluster has no leader: `lab status` shows what to start or heal");

  const voters = members.filter(({ role }) => role === "voter");
  if (failuresToQuorumLoss < 1 && voters.some(({ name }) => name === victim)) {
    const offline = voters.filter(({ online }) => !online).map(({ name }) => name);
    const remedy =
      offline.length > 0
        ? `bring ${offline.join(", ")} back first`
        : voters.length >= 3
          ? "`trivet status` names the voters that are not replicating or not connected"
          : `it needs three voters (\`lab up --nodes 3\`) and has ${voters.length}`;
    throw new Error(`without ${victim} the datastore would have no quorum: ${remedy}`);
  }

  const [client] = hosts
    .filter((host) => host.name !== victim && host.role !== "witness" && host.state === "running")
    .toSorted((a, b) => a.cutOffFrom.length - b.cutOffFrom.length);
  if (client === undefined)
    throw new Error(`the client needs a running node other than ${victim} that is not a witness`);
  return { victim, wasLeader: victim === leader, client: client.name };
}
