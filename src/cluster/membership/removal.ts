/** Removes a node from the cluster. An interrupted removal is completed by repeating it on any control-plane node. */
import * as v from "valibot";
import { readCredential, revokeNode } from "#cluster/pki/node-credentials.ts";
import { readReports, writeReport } from "#cluster/rotation/records.ts";
import { recordOwnedTaints } from "#cluster/state/node-taints.ts";
import { publishApiSans } from "#cluster/state/reserved-hosts.ts";
import { readStored, writeStored } from "#cluster/state/stored-json.ts";
import { nodeRoleSchema } from "#cluster/state/token.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { isRemoval } from "#datastore/replica/peers/revocations.ts";
import { revokedNodeCause } from "#kube/contracts/node-identity.ts";
import { StatusError } from "#lib/base/errors.ts";
import { releaseAddress } from "./address-claims.ts";
import type { AdmissionOptions, Member } from "./admission.ts";
import { isNameClaimed, releaseName } from "./name-claims.ts";

/** Keeps a node's role from the first step of its removal to the last. */
const pendingPrefix = "/trivet/pending-removals/";
const withRole = v.object({ role: nodeRoleSchema });

/** Rejects with NotFound if there is no such node. The cause `revokedNodeCause` then means that it was removed earlier. */
export async function removeNode(
  options: AdmissionOptions,
  name: string,
  flags: { force: boolean; leaving: boolean },
): Promise<{ removed: string; role: NodeRole }> {
  const { backend, membership } = options;
  const findMember = async () => (await membership.members()).find((each) => each.name === name);
  const member = await findMember();
  if (member?.online === true && !flags.force && !flags.leaving)
    throw new StatusError(
      "Conflict",
      `node "${name}" is online: run "trivet leave" there, or force its removal with "trivet remove-node ${name} --force"`,
    );
  const role = await findRole(options, name, member);
  await writeStored(backend, pendingPrefix + name, { role });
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
  return { removed: name, role };
}

/** Uses every trace of the node, because a recovery drops its membership, and an administrator may delete its Node. */
async function findRole(
  { backend, nodes, links }: AdmissionOptions,
  name: string,
  member: Member | undefined,
): Promise<NodeRole> {
  if (member !== undefined) return member.witness === true ? "witness" : "control-plane";
  const credential = await readCredential(backend, name);
  if (v.is(withRole, credential)) return credential.role;
  const pending = await readStored(backend, pendingPrefix + name, withRole);
  if (pending !== undefined) return pending.role;
  const report = (await readReports(backend)).get(name);
  const isControlPlane =
    v.is(v.object({ memberGroup: v.string() }), credential) ||
    report?.publicKey !== undefined ||
    (await nodes.isControlPlane(name));
  if (isControlPlane) return "control-plane";
  if (await nodes.exists(name)) return "worker";
  const wasRemoved = isRemoval(credential);
  const isBound = credential !== undefined && !wasRemoved;
  // The node has joined through an earlier release. Of the two possible roles, a witness has had more data.
  if (isBound || report !== undefined || links?.has(name) || (await isNameClaimed(backend, name)))
    return "witness";
  throw new StatusError(
    "NotFound",
    `there is no node "${name}" in this cluster: ${wasRemoved ? "it has already been removed" : 'see "trivet status"'}`,
    wasRemoved ? { details: { causes: [{ reason: revokedNodeCause }] } } : {},
  );
}
