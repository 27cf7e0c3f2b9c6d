/**
 * Decides which creations and updates a full datastore may refuse. Deletions and evictions never ask, and `ObjectStore`
 * exempts an object that is being deleted.
 */
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import { settingsNamespace } from "#kube/contracts/settings.ts";
import { controllersGroup, serverGroup } from "#apiserver/auth/own-identities.ts";
import type { ResourceRequest } from "../api-core.ts";

/** Returns false for the writes that start a node, keep it alive, or let an administrator repair the cluster. */
export function obeysQuota(
  { user, resource, namespace }: ResourceRequest,
  write: { verb: "create" | "update"; name: string; fenceTerm: number | undefined },
): boolean {
  const { group, plural } = resource.kind;
  const isUpdate = write.verb === "update";
  const isLease = group === "coordination.k8s.io" && plural === "leases";
  if (isUpdate && (isLease || (group === "" && plural === "nodes"))) return false;
  if (
    namespace === settingsNamespace &&
    (isLease || /^(trivet|bootstrap-token)-/.test(write.name)) &&
    plural !== "events"
  )
    return false;
  if (!user.groups.some((each) => ownGroups.has(each))) return true;
  // Events, and what the leader's controllers create for users' objects, have no bound.
  return !isUpdate && (plural === "events" || write.fenceTerm !== undefined);
}

const ownGroups = new Set([serverGroup, controllersGroup, trivetNodesGroup, "system:nodes"]);
