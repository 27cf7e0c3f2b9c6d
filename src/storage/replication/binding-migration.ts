/** Binds the add-on's role to Trivet's nodes, in place of a group that any authenticator can supply. */
import type { Client } from "#kube/client/types.ts";
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import { clusterRoleBindings } from "#kube/kinds/resources.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import { roleName } from "./plan/setup.ts";

export async function bindRoleToOwnNodes(client: Client): Promise<void> {
  const binding = await client.get(clusterRoleBindings, undefined, roleName).catch(ignoreReasons("NotFound"));
  const [subject, other] = binding?.subjects ?? [];
  if (binding === undefined || subject?.name !== "system:nodes" || other !== undefined) return;
  await client.update(clusterRoleBindings, {
    ...binding,
    subjects: [{ ...subject, name: trivetNodesGroup }],
  });
}
