import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import type { ConfigData } from "#kube/contracts/config-key.ts";
import { localProvisioner } from "#kube/kinds/storage/provisioning.ts";
import { primaryAnnotation } from "#kube/kinds/storage/replicated-volume.ts";
import { changedDefaults, checkChangedDefaults } from "./changed-defaults.ts";
import type { ClusterObjects } from "./changed-defaults.ts";

const named = (name: string, fields: object = {}, metadata: object = {}) => ({
  metadata: { namespace: "a", name, ...metadata },
  ...fields,
});
const global = (name: string, fields: object = {}, metadata: object = {}) => ({
  metadata: { name, ...metadata },
  ...fields,
});
const pod = (name: string, image: string, spec: object = {}, metadata: object = {}) =>
  named(name, { spec: { nodeName: "plain", containers: [{ name: "c", image }], ...spec } }, metadata);
const ingress = (name: string, host: string, annotation?: string, value?: string) =>
  named(
    name,
    { spec: { rules: [{ host }] } },
    annotation ? { annotations: { [`nginx.ingress.kubernetes.io/${annotation}`]: value } } : {},
  );
const from = (name: string) => ({
  ingress: [{ from: [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": name } } }] }],
});
const unreachable = (tolerationSeconds: number) => ({
  tolerations: [{ key: "node.kubernetes.io/unreachable", tolerationSeconds }],
});
const volume = (driver: string, persistentVolumeReclaimPolicy: string) => ({
  spec: { csi: { driver, volumeHandle: "n1/id" }, persistentVolumeReclaimPolicy },
});
const replica = { ownerReferences: [{ kind: "ReplicaSet", name: "web", controller: true }] };
const huge = { name: "c", image: "db", resources: { limits: { "hugepages-2Mi": "2Mi" } } };

/** For each change, it has an object that is affected and a similar one that is not. */
const objects = {
  customDns: global("coredns-custom", { data: { "a.override": "log" } }, { namespace: "kube-system" }),
  flowSchemas: [
    global("custom"),
    global("exempt", {}, { annotations: { "apf.kubernetes.io/autoupdate-spec": "true" } }),
  ],
  ingressClasses: [global("traefik", { spec: { controller: "traefik.io/ingress-controller" } })],
  ingresses: [
    ingress("either", "a", "satisfy", "any"),
    ingress("both", "b", "satisfy", "all"),
    ingress("exempt", "c", "limit-whitelist", "10.0.0.0/8"),
    ingress("regex", "shared", "use-regex", "true"),
    ingress("neighbor", "shared"),
  ],
  namespaces: [],
  networkPolicies: [
    named("from-nginx", { spec: from("ingress-nginx") }),
    named("from-traefik", { spec: from("traefik") }),
    named("to-api", { spec: { egress: [{ ports: [{ port: 6443 }] }] } }),
    named("to-web", { spec: { egress: [{ ports: [{ port: 443 }] }] } }),
  ],
  nodes: [
    global("plain", { status: { capacity: { "hugepages-2Mi": "0" } } }),
    global("huge", { status: { capacity: { "hugepages-2Mi": "1Gi" } } }),
  ],
  persistentVolumes: [
    global("local", volume(localProvisioner, "Delete")),
    global("replicated", volume(localProvisioner, "Retain"), {
      annotations: { [primaryAnnotation]: "plain" },
    }),
    global("foreign", volume("nfs.example", "Delete")),
  ],
  pods: [
    pod("puller", "registry.example/app:1", { imagePullSecrets: [{ name: "login" }] }),
    pod("web-1", "registry.example/app:2", unreachable(60), replica),
    pod("web-2", "registry.example/app:2", {}, replica),
    pod("public", "nginx", unreachable(300)),
    pod("unlimited", "db", { nodeName: "huge" }),
    pod("limited", "db", { nodeName: "huge", containers: [huge] }),
  ],
  services: [
    named("served", {
      status: { conditions: [{ type: "trivet.dev/LoadBalancerReady", reason: "PoolAddress" }] },
    }),
    named("alias", { spec: { externalName: "web.b.svc.cluster.local" } }),
    named("outside", { spec: { externalName: "www.example.org" } }),
  ],
  storageClasses: [
    global("inherits", { provisioner: localProvisioner, parameters: { replicas: "2" } }),
    global("chooses", {
      provisioner: localProvisioner,
      parameters: { replicas: "2", writeThrough: "false" },
    }),
  ],
} as unknown as Omit<ClusterObjects, "settings">;

/** Maps each key to the objects that its risk names. */
function affected(settings: ConfigData): Record<string, string> {
  const { risks } = changedDefaults({ ...objects, settings });
  return Object.fromEntries(risks.map((risk) => /^(\S+) .*?: (.*?); /.exec(risk)!.slice(1)));
}

test("a cluster without settings gets a risk with the objects of each change, and notes for the rest", () => {
  assert.deepEqual(affected({}), {
    "private-images": "ReplicaSet a/web",
    "huge-page-limits": "Pod a/unlimited",
    "network-policy-aliases": "NetworkPolicy a/from-nginx, NetworkPolicy a/to-api",
    "ingress-nginx-rules": "Ingress a/either, Ingress a/exempt, Ingress a/neighbor, Service a/alias",
    "coredns-custom": "ConfigMap kube-system/coredns-custom",
    "load-balancer-finalizer": "Service a/served",
    "vxlan-filter": "Node plain, Node huge",
    "priority-and-fairness": "FlowSchema custom",
    "pod-failover": "Pod a/public",
    "volume-trash": "PersistentVolume local",
    "volume-comparison": "PersistentVolume replicated",
    "volume-write-through": "StorageClass inherits",
  });
  assert.deepEqual(
    changedDefaults({ ...objects, settings: {} }).notes.map((note) => note.split(",")[0]),
    ["audit-log will be on", "undo-history will be 7d", "daily-backups will be on"],
  );
});

test("an explicit off stays in effect, except for a removed switch", () => {
  const keys = Object.keys(affected({ "private-images": "off", "coredns-custom": "off" }));
  assert.ok(!keys.includes("private-images"));
  assert.ok(keys.includes("coredns-custom"));
});

test("the command in each risk resolves it", () => {
  for (const risk of changedDefaults({ ...objects, settings: {} }).risks) {
    const [, key, value] = /(?:settings set |\{"data":\{")([a-z-]+)(?:=|":")(\w+)/.exec(risk)!;
    const stored = key === "pod-failover" ? { podFailoverSeconds: "20" } : { [key!]: value! };
    assert.ok(risk.startsWith(`${key} `) && !(key! in affected(stored)), risk);
  }
});

test("the objects are read from the API, and a failed read is not taken for an empty list", async () => {
  const api = new TestApi();
  api.put("networkpolicies", named("from-nginx", { spec: from("ingress-nginx") }));
  assert.match(
    (await checkChangedDefaults(api.client)).risks.join("\n"),
    /^network-policy-aliases .*a\/from-nginx[^\n]*$/,
  );
  api.client.list = () => Promise.reject(new Error("connection refused"));
  await assert.rejects(checkChangedDefaults(api.client), /connection refused/);
});
