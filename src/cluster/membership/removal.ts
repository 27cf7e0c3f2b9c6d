/** Removes a node from the cluster. An interrupted removal is completed by repeating it on any control-plane node. */
import * as v from "valibot";
import { recordMachines } from "#cluster/pki/machine-records.ts";
import { revokeNode } from "#cluster/pki/node-credentials.ts";
import { writeReport } from "#cluster/rotation/records.ts";
import { recordOwnedTaints } from "#cluster/state/node-taints.ts";
import { publishApiSans } from "#cluster/state/reserved-hosts.ts";
import { readStored, writeStored } from "#cluster/state/stored-json.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { revokedNodeCause } from "#kube/contracts/node-identity.ts";
import { StatusError } from "#lib/base/errors.ts";
import { releaseAddress } from "./address-claims.ts";
import type { AdmissionOptions } from "./admission.ts";
import { surveyMachines } from "./machine-traces.ts";
import { releaseName } from "./name-claims.ts";

/** Exists from the first step of a node's removal to the last. */
const pendingPrefix = "/trivet/pending-removals/";

/**
 * Rejects with NotFound if there is no such node. The cause `revokedNodeCause` then means that it was removed earlier.
 * With `epoch`, only that machine is removed, and never a replacement that has its name.
 */
export async function removeNode(
  options: AdmissionOptions,
  name: string,
  flags: { force: boolean; leaving: boolean; epoch?: number | undefined },
): Promise<{ removed: string; role: NodeRole; held: NodeRole | undefined }> {
  const { backend, membership } = options;
  const findMember = async () => (await membership.members()).find((each) => each.name === name);
  const member = await findMember();
  if (member?.online === true && !flags.force && !flags.leaving)
    throw new StatusError(
      "Conflict",
      `node "${name}" is online: run "trivet leave" there, or force its removal with "trivet remove-node ${name} --force"`,
    );
  const machines = (await surveyMachines(options, { withClaims: true })).filter((each) => each.name === name);
  const machine = machines.find(({ isCurrent }) => isCurrent) ?? machines.at(-1);
  const isPending = (await readStored(backend, pendingPrefix + name, v.unknown())) !== undefined;
  const hasRemains = member !== undefined || isPending || options.links?.has(name) === true;
  const isReplaced = machine?.isCurrent === true && machine.epoch !== (flags.epoch ?? machine.epoch);
  if (isReplaced || !(machine?.isCurrent === true || hasRemains))
    throw noSuchNodeError(name, machine !== undefined);
  const { role = "control-plane", held } = machine ?? {};
  await recordMachines(backend, name, machines);
  await writeStored(backend, pendingPrefix + name, {});
  // The revocation disconnects the member, so the quorum must no longer depend on it.
  if (member !== undefined) await membership.remove(member.id);
  // Revoke before deleting the Node, or a running worker would register again.
  await revokeNode(backend, name, options.nowMs());
  // Until now, a node that had lost its data or missed a recovery could return under a new member ID.
  const returned = await findMember();
  if (returned !== undefined) await membership.remove(returned.id);
  await options.nodes.remove(name);
  await writeReport(backend, name, undefined);
  await recordOwnedTaints(backend, name, []);
  await publishApiSans(backend, name, []);
  await releaseAddress(options, name);
  await options.links?.remove(name);
  await releaseName(backend, name);
  await writeStored(backend, pendingPrefix + name, undefined);
  return { removed: name, role, held };
}

function noSuchNodeError(name: string, wasRemoved: boolean): StatusError {
  return new StatusError(
    "NotFound",
    `there is no node "${name}" in this cluster: ${wasRemoved ? "it has already been removed" : 'see "trivet status"'}`,
    wasRemoved ? { details: { causes: [{ reason: revokedNodeCause }] } } : {},
  );
}
