/** Completes the records of machines from their traces, which a recovery, a removal or an administrator may erase. */
import * as v from "valibot";
import { listMachines } from "#cluster/pki/machine-records.ts";
import type { Machine, Traces } from "#cluster/pki/machines.ts";
import { credentialSchema } from "#cluster/pki/node-credentials.ts";
import { readReports } from "#cluster/rotation/records.ts";
import type { NodeReport } from "#cluster/rotation/records.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { splitHostPort } from "#lib/base/host-port.ts";
import { listClaimedNames } from "./name-claims.ts";

export interface NodeTraces {
  name: string;
  address: string | undefined;
  hasControlPlaneLabel: boolean;
  /** False for an upstream kubelet and a hollow node. */
  runsTrivet: boolean;
}

export interface TraceSources {
  backend: Backend;
  membership: { members(): Promise<{ name: string; address: string; witness?: boolean }[]> };
  nodes: { list(): Promise<NodeTraces[]> };
}

/**
 * Changes nothing. A claimed name may be all that is left of a machine. It may also belong to a join in progress,
 * so only removals use `withClaims`.
 */
export function surveyMachines(
  { backend, membership, nodes }: TraceSources,
  { withClaims = false } = {},
): Promise<Machine[]> {
  return listMachines(backend, async (credentials) => {
    const reports = await readReports(backend);
    const members = new Map((await membership.members()).map((each) => [each.name, each]));
    const objects = new Map((await nodes.list()).map((each) => [each.name, each]));
    const claims = withClaims ? await listClaimedNames(backend) : [];
    const names = [credentials, reports, members, objects].flatMap((each) => [...each.keys()]);
    return new Map(
      [...names, ...claims].map((name): [string, Traces] => {
        const [member, node] = [members.get(name), objects.get(name)];
        const traces: Traces = {
          memberRole: member && (member.witness === true ? "witness" : "control-plane"),
          likelyRole: likelyRole(credentials.get(name), reports.get(name), node),
          address: member === undefined ? node?.address : splitHostPort(member.address).host,
          hasNode: node !== undefined,
        };
        return [name, traces];
      }),
    );
  });
}

/** Absence from the Raft configuration proves nothing, and neither does a missing label. */
function likelyRole(
  credential: unknown,
  report: NodeReport | undefined,
  node: NodeTraces | undefined,
): NodeRole | undefined {
  if (report?.publicKey !== undefined) return "control-plane";
  const hasIssuedKey =
    report !== undefined || (v.is(credentialSchema, credential) && "keyHash" in credential);
  // Of the two roles whose key is issued, only a witness has no Node, and it has held more.
  if (hasIssuedKey) return node === undefined ? "witness" : "worker";
  if (node?.hasControlPlaneLabel === true) return "control-plane";
  return node?.runsTrivet === false ? "worker" : undefined;
}
