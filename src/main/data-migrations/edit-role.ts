/**
 * Takes the permission to write Endpoints from the roles `edit` and `admin`. It lets a user direct a load balancer or an
 * ingress proxy to the pods of another namespace (CVE-2021-25740).
 */
import { expandRule } from "#apiserver/auth/rule-notation.ts";
import type { Client } from "#kube/client/types.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { clusterRoles } from "#kube/kinds/resources.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import { autoUpdate, authorOfRules } from "#apiserver/server/bootstrap/rbac.ts";

const oldRule = expandRule(
  "create,delete,deletecollection,patch,update | core | configmaps,endpoints,events,persistentvolumeclaims,replicationcontrollers,replicationcontrollers/scale,secrets,serviceaccounts,services,services/proxy",
);

/** Leaves a rule that an administrator has written, and a role that is exempt from updates. */
export async function denyEndpointsToEditors(client: Client): Promise<void> {
  const role = await client
    .get(clusterRoles, undefined, "system:aggregate-to-edit")
    .catch(ignoreReasons("NotFound"));
  const rule = role?.rules?.find((each) => deepEqual(each, oldRule));
  if (role === undefined || rule === undefined || role.metadata.annotations?.[autoUpdate] === "false") return;
  rule.resources = rule.resources!.filter((each) => each !== "endpoints");
  // The author decides whether the role gets the permissions of later releases, so it must not change.
  await client.update(clusterRoles, role, { fieldManager: authorOfRules(role.metadata) ?? "trivet" });
}
