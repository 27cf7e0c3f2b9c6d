/** The administrator's kubeconfig, with the names that MicroK8s gives its cluster, user and context. */
import { stringify } from "yaml";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { requireControlPlane, requireNode } from "#ops/admin-client/node-access.ts";

export function microk8sKubeconfig(dataDir: string): string {
  requireNode(dataDir);
  requireControlPlane(dataDir);
  const { server, transport } = readKubeconfig(kubeconfigPath(dataDir));
  const [ca, cert, key] = [transport.ca, transport.cert, transport.key].map((pem = "") =>
    Buffer.from(pem).toString("base64"),
  );
  const config = {
    apiVersion: "v1",
    clusters: [{ cluster: { "certificate-authority-data": ca, server }, name: "microk8s-cluster" }],
    contexts: [{ context: { cluster: "microk8s-cluster", user: "admin" }, name: "microk8s" }],
    "current-context": "microk8s",
    kind: "Config",
    preferences: {},
    users: [{ name: "admin", user: { "client-certificate-data": cert, "client-key-data": key } }],
  };
  return stringify(config, { indentSeq: false, lineWidth: 0 }).trimEnd();
}
