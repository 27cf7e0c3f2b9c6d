/** The kubeconfig of the administrator or of a group's member, with the names that MicroK8s gives its cluster, user and context. */
import { stringify } from "yaml";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import { invokingMember, issueMemberToken } from "#ops/admin-client/member-credentials.ts";
import { requireControlPlane, requireNode } from "#ops/admin-client/node-access.ts";

export async function microk8sKubeconfig(dataDir: string): Promise<string> {
  requireNode(dataDir);
  requireControlPlane(dataDir);
  const member = invokingMember();
  const { server, transport } = readKubeconfig((member ? ownKubeconfigPath : kubeconfigPath)(dataDir));
  const [ca, cert, key] = [transport.ca, transport.cert, transport.key].map((pem = "") =>
    Buffer.from(pem).toString("base64"),
  );
  const user = member
    ? { token: await issueMemberToken(dataDir, member) }
    : { "client-certificate-data": cert, "client-key-data": key };
  const config = {
    apiVersion: "v1",
    clusters: [{ cluster: { "certificate-authority-data": ca, server }, name: "microk8s-cluster" }],
    contexts: [{ context: { cluster: "microk8s-cluster", user: "admin" }, name: "microk8s" }],
    "current-context": "microk8s",
    kind: "Config",
    preferences: {},
    users: [{ name: "admin", user }],
  };
  return stringify(config, { indentSeq: false, lineWidth: 0 }).trimEnd();
}
