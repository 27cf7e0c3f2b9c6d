/** Adds, lists and revokes users for the CLI, through the local node's management API (/trivet/v1/). */
import { addedUserSchema, revokedUserSchema, userListSchema } from "#cluster/users/messages.ts";
import type { AddedUser, RevokedUser, UserRequest } from "#cluster/users/messages.ts";
import type { User } from "#cluster/users/records.ts";
import { formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { queryManagement } from "./management-client.ts";
import { requireControlPlane } from "./node-access.ts";

export async function addUser(
  dataDir: string,
  name: string,
  request: UserRequest,
): Promise<AddedUser & { kubeconfig: string }> {
  requireControlPlane(dataDir);
  const added = await queryManagement(addedUserSchema, dataDir, "POST", routeOf(name), request);
  return { ...added, kubeconfig: kubeconfigOf(dataDir, added) };
}

export async function listUsers(dataDir: string): Promise<User[]> {
  requireControlPlane(dataDir);
  return (await queryManagement(userListSchema, dataDir, "GET", "users")).users;
}

export async function revokeUser(dataDir: string, name: string): Promise<RevokedUser> {
  requireControlPlane(dataDir);
  return queryManagement(revokedUserSchema, dataDir, "DELETE", routeOf(name));
}

function routeOf(name: string): string {
  return `users?name=${encodeURIComponent(name)}`;
}

/** Has the same servers as the administrator's kubeconfig for other machines. */
function kubeconfigOf(dataDir: string, { user, token }: AddedUser): string {
  const { cluster, server, servers, transport } = readKubeconfig(kubeconfigPath(dataDir));
  const { ca } = transport;
  return formatKubeconfig({
    name: cluster,
    server,
    moreServers: servers,
    ...(ca !== undefined && { ca }),
    user: user.name,
    namespace: user.namespace,
    token,
    // Otherwise, a copy in ~/.kube on a node would be replaced with the administrator's kubeconfig.
    mayOverwrite: false,
  });
}
