/** Deploys "shop", the sample application of the dashboard tests, and the administrator account "alice". */
import assert from "node:assert/strict";
import { deployments } from "#kube/kinds/resources.ts";
import { demoImage } from "#ops/setup/demo.ts";
import type { Kubectl } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

export const namespace = "shop";
export const password = "correct horse";

export function object(apiVersion: string, kind: string, name: string, rest: object = {}): object {
  return { apiVersion, kind, metadata: { name, namespace }, ...rest };
}

export function podSpec(script: string, container: object = {}): object {
  const main = { name: "main", image: demoImage, command: ["sh", "-c", script], ...container };
  return { terminationGracePeriodSeconds: 0, containers: [main] };
}

export function deployment(name: string, replicas: number, spec: object): object {
  const labels = { app: name };
  const template = { metadata: { labels }, spec };
  return object("apps/v1", "Deployment", name, {
    spec: { replicas, selector: { matchLabels: labels }, template },
  });
}

/** This page tries to use the storage, cookies and API access of the dashboard's origin. */
const isolationPage = `<title>shop</title><p id=out></p><script src=nosy.js></script>`;
const isolationScript = `
  const attempt = async (work) => { try { await work(); return "open"; } catch { return "shut"; } };
  Promise.all([() => sessionStorage.length, () => indexedDB.open("trivet"), () => document.cookie, () => fetch("/version")].map(attempt))
    .then((results) => (out.textContent = results.join(" ")));`;

const serve = `httpd -p 8080 -h /site; i=0; while true; do echo "order $((i += 1)) from $HOSTNAME <b>ok</b>"; sleep 1; done`;

export async function deployShop(kubectl: Kubectl, replicas: number): Promise<void> {
  const resources = { requests: { cpu: "10m", memory: "8Mi" } };
  const container = {
    resources,
    ports: [{ name: "http", containerPort: 8080 }],
    envFrom: [{ configMapRef: { name: "settings" } }, { secretRef: { name: "database" } }],
    volumeMounts: [{ name: "site", mountPath: "/site" }],
  };
  const backend = { service: { name: "web", port: { number: 80 } } };
  await kubectl.api.apply(
    { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } },
    object("v1", "ServiceAccount", "alice"),
    binding("ClusterRoleBinding", "alice", "cluster-admin"),
    object("v1", "ConfigMap", "settings", { data: { colour: "blue", size: "10" } }),
    object("v1", "ConfigMap", "site", { data: { "index.html": isolationPage, "nosy.js": isolationScript } }),
    object("v1", "Secret", "database", { stringData: { password } }),
    deployment("web", replicas, {
      ...podSpec(serve, container),
      volumes: [{ name: "site", configMap: { name: "site" } }],
    }),
    object("v1", "Service", "web", {
      spec: { selector: { app: "web" }, ports: [{ port: 80, targetPort: "http" }] },
    }),
    object("networking.k8s.io/v1", "Ingress", "shop", { spec: { defaultBackend: backend } }),
  );
  await kubectl.api.waitForRollout(deployments, `${namespace}/web`);
}

export async function tokenOf(
  kubectl: Kubectl,
  account: string,
  accountNamespace = namespace,
): Promise<string> {
  const path = `/api/v1/namespaces/${accountNamespace}/serviceaccounts/${account}/token`;
  const request = { apiVersion: "authentication.k8s.io/v1", kind: "TokenRequest", spec: {} };
  const response = await kubectl.ok(["create", "--raw", path, "-f", "-"], JSON.stringify(request));
  return (JSON.parse(response) as { status: { token: string } }).status.token;
}

/** Creates the account "dave" with the role `edit` in the shop's namespace, unless it exists, and returns a token. */
export async function editorToken(kubectl: Kubectl): Promise<string> {
  await kubectl.api.apply(object("v1", "ServiceAccount", "dave"), binding("RoleBinding", "dave", "edit"));
  return tokenOf(kubectl, "dave");
}

/** Binds a ClusterRole to the ServiceAccount with the binding's name. */
function binding(kind: "RoleBinding" | "ClusterRoleBinding", name: string, role: string): object {
  return object("rbac.authorization.k8s.io/v1", kind, name, {
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: role },
    subjects: [{ kind: "ServiceAccount", name, namespace }],
  });
}

/**
 * Starts a lab (a test cluster on one machine) of four control-plane nodes, enables the dashboard and deploys the shop.
 */
export async function shopInLab(): Promise<TestLab> {
  const lab = await TestLab.up(4);
  const { code, stderr } = await lab.exec("n1", "enable", "dashboard");
  assert.equal(code, 0, stderr);
  await deployShop(lab.kubectl, 4);
  return lab;
}
