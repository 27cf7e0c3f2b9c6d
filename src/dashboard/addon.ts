/**
 * Defines the `dashboard` add-on, which serves the web UI from the API server. It includes a read-only service account
 * without access to Secrets, for users who have no other token.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { AddonServer, Addon } from "#addons/manager/addon.ts";

const dashboardPath = "/trivet/dashboard";

const accountName = "trivet-dashboard";
const accountNamespace = "kube-system";
const rbac = "rbac.authorization.k8s.io";
const read = ["get", "list", "watch"];

export function dashboardAddon(start: Addon["start"]): AddonServer {
  return {
    objects: [
      {
        apiVersion: "v1",
        kind: "ServiceAccount",
        metadata: { name: accountName, namespace: accountNamespace },
      },
      {
        apiVersion: `${rbac}/v1`,
        kind: "ClusterRole",
        metadata: { name: "trivet:dashboard" },
        rules: [
          { apiGroups: [""], resources: ["nodes", "namespaces", "events"], verbs: read },
          // The overview's check for workloads at risk needs everything that the scheduler reads.
          { apiGroups: [""], resources: ["persistentvolumes"], verbs: read },
          {
            apiGroups: ["storage.k8s.io"],
            resources: [
              "storageclasses",
              "csidrivers",
              "csinodes",
              "csistoragecapacities",
              "volumeattachments",
            ],
            verbs: read,
          },
          { apiGroups: ["storage.trivet.dev"], resources: ["replicatedvolumes"], verbs: read },
          { apiGroups: ["metrics.k8s.io"], resources: ["nodes", "pods"], verbs: ["get", "list"] },
          { nonResourceURLs: ["/trivet/v1/status"], verbs: ["get"] },
        ],
      },
      binding("trivet:dashboard", "trivet:dashboard"),
      binding("trivet:dashboard:view", "view"),
    ],
    nextSteps: (apiUrl) => [
      `open ${apiUrl}${dashboardPath}/ in a browser (the certificate is signed by the cluster's CA)`,
      `kubectl create token ${accountName} -n ${accountNamespace}     # creates a read-only token to sign in with`,
      `or run "kubectl proxy" and open http://127.0.0.1:8001${dashboardPath}/`,
    ],
    start,
  };
}

function binding(name: string, role: string): KubeObject {
  return {
    apiVersion: `${rbac}/v1`,
    kind: "ClusterRoleBinding",
    metadata: { name },
    roleRef: { apiGroup: rbac, kind: "ClusterRole", name: role },
    subjects: [{ kind: "ServiceAccount", name: accountName, namespace: accountNamespace }],
  };
}
