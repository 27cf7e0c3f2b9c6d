import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import type { KubeObject, ObjectMeta } from "#kube/kinds/object.ts";
import { jobStatusErrors } from "#kube/kinds/batch/job-status.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { Inventory, nameOf } from "./inventory.ts";
import { make, ownedBy, snapshot } from "./objects.test-support.ts";
import { batchesOf } from "./order.ts";
import type { MigrationPlan } from "./plan.ts";
import { planMigration } from "./planner.ts";
import type { PlanInputs } from "./planner.ts";
import { planRemoval } from "./removal.ts";
import { formatPlan } from "./report.ts";
import { migratedPods } from "./selection.ts";

function workload(title: string, spec: object = {}, metadata: ObjectMeta = {}): KubeObject {
  const template = {
    metadata: { labels: { app: title.split("/")[1] } },
    spec: { containers: [{ image: "app" }], ...spec },
  };
  return make(title, { spec: { template } }, metadata);
}

function running(image: string, title: string, metadata: ObjectMeta = {}): KubeObject {
  return workload(title, { containers: [{ image }] }, metadata);
}

function crd(kind: string, group: string, metadata: ObjectMeta = {}): KubeObject {
  const plural = `${kind.toLowerCase()}s`;
  return make(
    `CustomResourceDefinition ${plural}.${group}`,
    { spec: { group, names: { kind, plural }, versions: [{ name: "v1", served: true }] } },
    metadata,
  );
}

function release(namespace: string, name: string, manifest = ""): KubeObject {
  const data = { release: btoa(gzipSync(JSON.stringify({ manifest })).toString("base64")) };
  return make(
    `Secret ${namespace}/${name}.v1`,
    { data },
    { labels: { owner: "helm", name, status: "deployed", version: "1" } },
  );
}

function boundVolume(name: string, spec: object, annotations: Record<string, string> = {}): KubeObject[] {
  const claimRef = { namespace: "a", name, uid: `PersistentVolumeClaim a/${name}` };
  return [
    make(claimRef.uid, { spec: { volumeName: `pv-${name}` } }),
    make(
      `PersistentVolume pv-${name}`,
      { spec: { capacity: { storage: "1Gi" }, claimRef, ...spec } },
      { annotations: { "pv.kubernetes.io/provisioned-by": "microk8s.io/hostpath", ...annotations } },
    ),
  ];
}

const node = (name: string, labels: object = {}) =>
  make(`Node ${name}`, {}, { labels: { "kubernetes.io/hostname": name, ...labels } });
const ofRelease = (namespace: string, name: string) => ({
  annotations: { "meta.helm.sh/release-name": name, "meta.helm.sh/release-namespace": namespace },
});
const ofK3s = (group: string, kind: string, name: string) => ({
  annotations: {
    "objectset.rio.cattle.io/owner-gvk": `${group}.cattle.io/v1, Kind=${kind}`,
    "objectset.rio.cattle.io/owner-name": name,
  },
});
const k3s = node("old", { "node.kubernetes.io/instance-type": "k3s" });
const microk8s = node("old", { "microk8s.io/cluster": "true" });
const traefikChart = make("HelmChart.helm.cattle.io kube-system/traefik", {
  spec: { chart: "https://%{KUBERNETES_API}%/static/charts/traefik.tgz" },
});
const bundledTraefik = running(
  "traefik",
  "Deployment kube-system/traefik",
  ofRelease("kube-system", "traefik"),
);
const prefix = "nginx.ingress.kubernetes.io/";

/** Routes the host NAME to port 443 of the Service NAME. */
function ingress(name: string, annotations: Record<string, string> = {}): KubeObject {
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name, port: { number: 443 } } } }];
  return make(`Ingress a/${name}`, { spec: { rules: [{ host: name, http: { paths } }] } }, { annotations });
}

function planFor(objects: KubeObject[], inputs: Partial<PlanInputs> = {}): MigrationPlan {
  const before = structuredClone(objects);
  const plan = planMigration({ source: snapshot(...objects), ...inputs });
  assert.deepEqual(objects, before, "the planner changed its input");
  return plan;
}

const copied = ({ copies }: MigrationPlan) => copies.map(({ object }) => nameOf(object));
const fieldOf = ({ copies }: MigrationPlan, name: string, ...path: string[]) =>
  valueAt(copies.find(({ object }) => nameOf(object) === name)!.object, path);
const reported = ({ problems }: MigrationPlan, text: RegExp) =>
  problems.filter(({ cause }) => text.test(cause)).flatMap(({ objects }) => objects.map(({ name }) => name));

test("k3s' components stay behind with their pods, but the user's objects next to them are copied", () => {
  const objects = [
    k3s,
    running("rancher/mirrored-coredns-coredns", "Deployment kube-system/coredns"),
    workload("ReplicaSet kube-system/coredns-1", {}, ownedBy("Deployment kube-system/coredns")),
    make("Pod kube-system/coredns-1-a", {}, ownedBy("ReplicaSet kube-system/coredns-1")),
    running("rancher/klipper-lb", "DaemonSet kube-system/svclb-web-1234"),
    traefikChart,
    bundledTraefik,
    release("kube-system", "traefik"),
    crd("TLSStore", "traefik.io", ofRelease("kube-system", "traefik-crd")),
    make("ClusterRoleBinding helm-kube-system-wiki", {}, ofK3s("helm", "HelmChart", "wiki")),
    make("RuntimeClass wasmer", {}, ofK3s("k3s", "Addon", "runtimes")),
    make("RuntimeClass nvidia", {}, ofK3s("k3s", "Addon", "runtimes")),
    workload("DaemonSet kube-system/gpu", { runtimeClassName: "nvidia" }, ofK3s("k3s", "Addon", "mine")),
    make("Pod kube-system/gpu-a", {}, ownedBy("DaemonSet kube-system/gpu")),
    workload("Deployment lan/coredns"),
  ];
  const plan = planFor(objects);
  assert.deepEqual(copied(plan), ["nvidia", "gpu", "coredns"]);
  assert.deepEqual(migratedPods(snapshot(...objects)).map(nameOf), ["gpu-a"]);
  assert.deepEqual(reported(plan, /server\/manifests/), ["gpu"]);
});

test("a label, a likely name or a namespace is no proof that an object is the distribution's", () => {
  const asDefault = { labels: { "kubernetes.io/bootstrapping": "rbac-defaults" } };
  const binding = (name: string, ...accounts: string[]) =>
    make(`ClusterRoleBinding ${name}`, {
      roleRef: { kind: "ClusterRole", name },
      subjects: accounts.map((each) => ({ kind: "ServiceAccount", namespace: "metallb-system", name: each })),
    });
  const ofUser = [
    make("ClusterRole builder", {}, asDefault),
    make("FlowSchema global-default", {}, { annotations: { "apf.kubernetes.io/autoupdate-spec": "false" } }),
    workload("Deployment kube-system/calico-backup"),
    make("Secret kube-system/cilium-notes"),
    make("StorageClass local-path", { provisioner: "driver.longhorn.io" }),
    make("Namespace metallb-system"),
    workload("Deployment metallb-system/exporter", { serviceAccountName: "exporter" }),
    make("ServiceAccount metallb-system/exporter"),
    make("ClusterRole metallb-reader"),
    binding("metallb-reader", "speaker", "exporter"),
  ];
  const proven = [
    make("ClusterRole system:basic-user", {}, asDefault),
    workload("DaemonSet metallb-system/speaker", {
      containers: [{ image: "quay.io/metallb/speaker" }],
      serviceAccountName: "speaker",
      volumes: [{ secret: { secretName: "keys" } }],
    }),
    make("Secret metallb-system/keys"),
    make("ServiceAccount metallb-system/speaker"),
    make("ClusterRole metallb-system:speaker"),
    binding("metallb-system:speaker", "speaker"),
    make("Service metallb-system/webhook", { spec: { selector: { app: "speaker" } } }),
    make("ValidatingWebhookConfiguration metallb-webhook", {
      webhooks: [{ clientConfig: { service: { namespace: "metallb-system", name: "webhook" } } }],
    }),
  ];
  const plan = planFor([...ofUser, ...proven]);
  assert.deepEqual(copied(plan), ofUser.map(nameOf));
  assert.match(formatPlan(plan, true).join("\n"), /^ {4}ClusterRole system:basic-user$/m);
});

test("a HelmChart becomes its release, with a command that is safe to paste", () => {
  const spec = {
    chart: "wiki",
    repo: "https://me:secret@charts.example",
    version: ">1",
    targetNamespace: "a",
  };
  const plan = planFor([
    k3s,
    make("HelmChart.helm.cattle.io kube-system/wiki", { spec }),
    make("HelmChart.helm.cattle.io kube-system/new", { spec }),
    release("a", "wiki"),
  ]);
  assert.deepEqual(copied(plan), ["wiki.v1"]);
  assert.match(
    formatPlan(plan).join("\n"),
    /helm upgrade wiki wiki --repo https:\/\/charts.example --version '>1' --namespace a /,
  );
  assert.deepEqual(reported(plan, /./), ["new"]);
});

test("the kinds that configure a replaced component stay, with a warning, but not those of policies", () => {
  const plan = planFor([
    k3s,
    ...["HelmChartConfig.helm.cattle.io", "IPAddressPool.metallb.io", "NetworkPolicy.cilium.io"].flatMap(
      (type) => [crd(type.split(".")[0]!, type.replace(/^\w+\./, "")), make(`${type} kube-system/mine`)],
    ),
    crd("HelmChart", "helm.cattle.io"),
  ]);
  assert.deepEqual(copied(plan), ["helmchartconfigs.helm.cattle.io", "ipaddresspools.metallb.io"]);
  const warning = fieldOf(plan, copied(plan)[0]!, "spec", "versions", "0", "deprecationWarning");
  assert.match(String(warning), /does not act on this object: run "helm upgrade"/);
});

test("removed APIs are translated or reported, also inside Helm releases", () => {
  const apiVersion = "policy/v1beta1";
  const plan = planFor([
    make("PodDisruptionBudget a/budget", { apiVersion }, { managedFields: [{ apiVersion }] }),
    make("PodSecurityPolicy strict", { apiVersion }),
    release(
      "a",
      "web",
      '---\napiVersion: v1\nkind: Secret\n---\nkind: Ingress\napiVersion: "extensions/v1beta1"\n',
    ),
  ]);
  assert.equal(fieldOf(plan, "budget", "apiVersion"), "policy/v1");
  assert.deepEqual(plan.copies[0]?.past.metadata.managedFields, [{ apiVersion: "policy/v1" }]);
  assert.deepEqual(reported(plan, /PodSecurityPolicy|serve: Ingress in extensions\/v1beta1/), [
    "strict",
    "web.v1",
  ]);
});

test("a Job that finished on an old Kubernetes gets a status that is valid today", () => {
  const time = "2024-01-01T00:00:00Z";
  const status = {
    startTime: time,
    completionTime: time,
    conditions: [{ type: "Complete", status: "True" }],
  };
  const plan = planFor([{ ...workload("Job a/done"), status }, workload("Job a/running")]);
  const spec = { template: {} };
  assert.deepEqual(jobStatusErrors({ spec, status: plan.copies[0]!.past["status"] as object }, { spec }), []);
  assert.deepEqual(reported(plan, /run again/), ["running"]);
});

test("node names are rewritten, and nodes get the labels that workloads select", () => {
  const role = "node-role.kubernetes.io/control-plane";
  const objects = [
    node("old", { [role]: "true", disk: "ssd", "kubernetes.io/arch": "arm64", "p2p.k3s.io/enabled": "true" }),
    workload("Deployment a/pinned", { nodeSelector: { "kubernetes.io/hostname": "old" } }),
    workload("Deployment a/central", { nodeSelector: { [role]: "true" } }),
    workload("Deployment a/arm", { nodeSelector: { "kubernetes.io/arch": "arm64" } }),
    crd("Database", "example.org"),
    make("Database.example.org a/db", { spec: { terms: [{ key: "metadata.name", values: ["old"] }] } }),
  ];
  const target = snapshot(node("main", { [role]: "" }), node("worker"));
  const plan = planFor(objects, { target, nodeNames: { old: "worker" } });
  assert.deepEqual(plan.settings.nodeLabels, { main: { [role]: "true" }, worker: { disk: "ssd" } });
  assert.deepEqual(fieldOf(plan, "db", "spec", "terms", "0", "values"), ["worker"]);
  assert.deepEqual(reported(plan, /name a node/), ["pinned", "db"]);
  assert.deepEqual(reported(plan, /No Trivet node/), ["arm"]);
  assert.throws(() => planFor(objects, { target, nodeNames: { old: "typo" } }), /Trivet has no node "typo"/);
});

test("local data is located and sized, and other storage is retained", () => {
  const plan = planFor(
    [
      microk8s,
      node("second"),
      ...boundVolume("full", { hostPath: { path: "/data/full" } }, { hostPathProvisionerIdentity: "second" }),
      ...boundVolume("unknown", { hostPath: { path: "/data/unknown" } }),
      ...boundVolume("media", { hostPath: { path: "/media" } }, { "trivet.dev/migrate-data": "false" }),
      ...boundVolume("ceph", { csi: { driver: "ceph" }, persistentVolumeReclaimPolicy: "Delete" }),
      boundVolume("released", { hostPath: { path: "/data/released" } })[1]!,
      make("StorageClass ssd", { provisioner: "microk8s.io/hostpath", parameters: { pvDir: "/ssd" } }),
    ],
    { usedBytes: { "pv-full": 4 * 2 ** 30 } },
  );
  assert.deepEqual(
    plan.volumes.map(({ claim, sourceNode, capacityBytes }) => [claim, sourceNode, capacityBytes / 2 ** 30]),
    [
      ["full", "second", 5],
      ["unknown", undefined, 1],
    ],
  );
  assert.equal(fieldOf(plan, "pv-ceph", "spec", "persistentVolumeReclaimPolicy"), "Retain");
  assert.equal(fieldOf(plan, "ssd", "provisioner"), "microk8s.io/hostpath");
  assert.deepEqual(fieldOf(plan, "ssd", "metadata", "annotations", "local.trivet.dev/adopted"), "true");
  assert.deepEqual(reported(plan, /parameters of these StorageClasses/), ["ssd"]);
  assert.deepEqual(reported(plan, /not copied/), ["pv-released", "pv-media", "pv-ceph"]);
});

test("Services keep their addresses unless Trivet uses them or lacks their family", () => {
  const service = (name: string, clusterIPs: string[], spec: object = {}) =>
    make(`Service a/${name}`, { spec: { clusterIP: clusterIPs[0], clusterIPs, ...spec } });
  const plan = planFor(
    [
      service("dual", ["10.152.183.7", "fd00::7"], { ipFamilies: ["IPv4", "IPv6"] }),
      service("taken", ["10.43.0.7"], { ports: [{ nodePort: 30001 }, { nodePort: 30002 }] }),
      service("among-pods", ["10.42.9.9"]),
      {
        ...service("public", ["10.43.0.8"], { type: "LoadBalancer" }),
        status: { loadBalancer: { ingress: [{ ip: "192.168.1.22" }] } },
      },
      make("IPAddressPool.metallb.io metallb-system/lan", {
        spec: { addresses: ["192.168.1.20 - 192.168.1.29"] },
      }),
      make("IPAddressPool.metallb.io metallb-system/typo", { spec: { addresses: ["192.168.1"] } }),
      make("ConfigMap metallb-system/config", {
        data: { config: "address-pools: [{protocol: bgp, addresses: [192.168.2.0/28]}]" },
      }),
    ],
    { target: snapshot(service("other", ["10.43.0.7"], { ports: [{ nodePort: 30001 }] })) },
  );
  assert.deepEqual(fieldOf(plan, "dual", "spec", "clusterIPs"), ["10.152.183.7"]);
  assert.deepEqual(fieldOf(plan, "migrated-10-152-183-0-24", "spec", "cidrs"), ["10.152.183.0/24"]);
  assert.deepEqual(fieldOf(plan, "taken", "spec"), { ports: [{}, { nodePort: 30002 }] });
  assert.deepEqual(fieldOf(plan, "among-pods", "spec"), {});
  assert.equal(
    fieldOf(plan, "public", "metadata", "annotations", "trivet.dev/load-balancer-ips"),
    "192.168.1.22",
  );
  assert.deepEqual(plan.settings.loadBalancerPool, ["192.168.1.20-192.168.1.29", "192.168.2.0/28"]);
  assert.deepEqual(reported(plan, /pool cannot|BGP/), ["typo", "config"]);
});

test("the Corefile's servers and hosts are translated, and other directives are reported", () => {
  const Corefile = `.:53 {
    health {
      lameduck 5s
    }
    hosts /etc/coredns/NodeHosts {
      192.0.2.7 printer # upstairs
      fallthrough
    }
    forward . 192.0.2.53 [2001:db8::53]:5353
  }
  import /etc/coredns/custom/*.server
  corp.example.:53, lan {\r\n forward . 192.0.2.54\r\n}\r\nsafe { forward . tls://192.0.2.55 }
  . {
    rewrite name a b
  }`;
  const plan = planFor([make("ConfigMap kube-system/coredns", { data: { Corefile } })]);
  assert.deepEqual(fieldOf(plan, "kube-dns", "data"), {
    upstreamNameservers: '["192.0.2.53","[2001:db8::53]:5353"]',
    stubDomains: '{"corp.example":["192.0.2.54"],"lan":["192.0.2.54"]}',
    hosts: "192.0.2.7 printer\n",
  });
  assert.match(plan.problems[0]!.cause, /: forward . tls:\/\/192.0.2.55; rewrite name a.$/);
});

test("node names keep resolving, CronJobs keep their zone, and users of the old API port are reported", () => {
  const at = (address: string) => ({ status: { addresses: [{ type: "InternalIP", address }] } });
  const objects = [
    k3s,
    make("ConfigMap kube-system/coredns", {
      data: { NodeHosts: "192.0.2.1 old\n2001:db8::1 old\n192.0.2.7 nas\n" },
    }),
    make("CronJob a/nightly", { spec: { schedule: "0 3 * * *" } }),
    make("Endpoints default/kubernetes", { subsets: [{ ports: [{ port: 6443 }] }] }),
    make("ConfigMap a/agent", { data: { server: "https://192.0.2.1:6443" } }),
  ];
  const target = snapshot({ ...node("new"), ...at("192.0.2.2") });
  const plan = planFor(objects, { target, timeZone: "Asia/Tokyo" });
  assert.equal(fieldOf(plan, "kube-dns", "data", "hosts"), "192.0.2.2 old\n192.0.2.7 nas\n");
  assert.equal(fieldOf(plan, "nightly", "spec", "timeZone"), "Asia/Tokyo");
  const zoneIn = (existing: typeof target) =>
    fieldOf(
      planFor(objects, { target: existing, timeZone: "Asia/Tokyo", hostTimeZone: "Asia/Tokyo" }),
      "nightly",
      "spec",
      "timeZone",
    );
  assert.equal(zoneIn(target), undefined);
  assert.equal(zoneIn(snapshot(node("new"), make("CronJob b/old", { spec: {} }))), "Asia/Tokyo");
  assert.deepEqual(reported(plan, /contain 6443/), ["agent"]);
  assert.equal(
    fieldOf(planFor(objects, { timeZone: "Asia/Tokyo" }), "nightly", "spec", "timeZone"),
    undefined,
  );
});

test("a workload that its autoscaler has scaled to zero gets one replica, and a paused one stays at zero", () => {
  const replicasAfter = (status: string, replicas: number) => {
    const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
    const scaler = make("HorizontalPodAutoscaler a/scaler", {
      apiVersion: "autoscaling/v2",
      spec: { scaleTargetRef },
      status: { conditions: [{ type: "ScaledToZero", status }] },
    });
    const plan = planFor([k3s, scaler, make("Deployment a/web", { spec: { replicas } })]);
    return fieldOf(plan, "web", "spec", "replicas");
  };
  assert.deepEqual(
    [replicasAfter("True", 0), replicasAfter("False", 0), replicasAfter("True", 3)],
    [1, 0, 3],
  );
});

test("a new cluster gets coredns-custom unchanged, and the unsupported parts are reported", () => {
  const data = { "a.override": "rewrite name a b\nwhoami" };
  const plan = planFor([make("ConfigMap kube-system/coredns-custom", { data }, { labels: { team: "a" } })]);
  assert.deepEqual(fieldOf(plan, "coredns-custom", "metadata", "labels"), { team: "a" });
  assert.deepEqual(fieldOf(plan, "coredns-custom", "data"), data);
  assert.deepEqual(plan.leftBehind, []);
  assert.match(plan.problems[0]!.cause, /: a.override, line 2 is ignored: "whoami" is not supported.$/);
});

test("the report names what depended on MicroK8s, without terminal escapes", () => {
  const source = snapshot(
    microk8s,
    workload("Deployment a/unbound", {
      volumes: ["/proc", "/srv/\u001B[2J"].map((path) => ({ hostPath: { path } })),
    }),
    workload("Deployment a/bound", {
      serviceAccountName: "bot",
      containers: [{ image: "localhost:32000/bot" }],
    }),
    make("RoleBinding a/bot", {
      roleRef: { kind: "ClusterRole", name: "view" },
      subjects: [{ kind: "ServiceAccount", name: "bot" }],
    }),
    make("GlobalNetworkPolicy.crd.projectcalico.org deny"),
    running("ingress-nginx/controller", "DaemonSet ingress/nginx-ingress-microk8s-controller"),
    make("NetworkPolicy a/from-all", { spec: { ingress: [{ from: [{ namespaceSelector: {} }] }] } }),
    make("Namespace ingress", {}, { labels: { role: "edge" } }),
    make("NetworkPolicy a/from-ingress", {
      spec: { ingress: [{ from: [{ namespaceSelector: { matchLabels: { role: "edge" } } }] }] },
    }),
    make("ConfigMap ingress/nginx-ingress-tcp-microk8s-conf", { data: { 5432: "a/db:5432" } }),
    make("IngressClass public"),
    make(
      "Ingress a/admin",
      { spec: { ingressClassName: "public" } },
      { annotations: { "traefik.ingress.kubernetes.io/router.middlewares": "auth" } },
    ),
  );
  const plan = planMigration({ source: { ...source, enforcesRbac: false }, isSameMachine: false });
  assert.deepEqual(
    [/RBAC/, /hostPath/, /ALLOWED/, /old ingress/, /TCP/, /503/, /localhost/].map((text) =>
      reported(plan, text).join(),
    ),
    ["unbound", "unbound", "deny", "from-ingress", "nginx-ingress-tcp-microk8s-conf", "admin", "bound"],
  );
  assert.deepEqual(plan.settings.addons, ["compatibility-classes", "ingress"]);
  assert.doesNotMatch(formatPlan(plan).join(""), /\p{Cc}/u);
});

test("an existing name is a conflict, or leaves the object behind with its dependents", () => {
  const shared = [make("Namespace a"), make("ConfigMap a/same"), workload("Deployment a/web")];
  const objects = [
    ...shared,
    workload("ReplicaSet a/web-1", {}, ownedBy("Deployment a/web")),
    make("IngressClass nginx", { spec: {} }),
  ];
  const target = snapshot(
    ...shared,
    make("IngressClass nginx", {}, { labels: { "trivet.dev/compatibility-class": "true" } }),
  );
  assert.deepEqual(
    planFor(objects, { target }).conflicts.map(({ name }) => name),
    ["web"],
  );
  assert.deepEqual(copied(planFor(objects, { target, keepExisting: true })), ["a", "same", "nginx"]);
  target.objects.push(planFor([workload("Deployment a/started")]).copies[0]!.object);
  assert.deepEqual(planFor(objects, { target }).conflicts, []);
  assert.deepEqual(copied(planFor(objects, { target, keepExisting: true })), ["a", "same", "nginx"]);
});

test("the global access control of ingress-nginx still protects each Ingress", () => {
  const planWith = (data: object) =>
    planFor([
      microk8s,
      make("ConfigMap ingress/nginx-load-balancer-microk8s-conf", { data }),
      make("Ingress a/admin"),
      make("Ingress a/login", {}, { annotations: { [`${prefix}enable-global-auth`]: "false" } }),
    ]);
  const plan = planWith({
    "global-auth-url": "https://sso.example/",
    "whitelist-source-range": "192.0.2.0/24",
    "enable-real-ip": "true",
  });
  const values = (key: string) =>
    ["admin", "login"].map((name) => fieldOf(plan, name, "metadata", "annotations", prefix + key));
  assert.deepEqual(values("auth-url"), ["https://sso.example/", undefined]);
  assert.deepEqual(values("whitelist-source-range"), ["192.0.2.0/24", "192.0.2.0/24"]);
  assert.deepEqual(fieldOf(plan, "trivet-ingress", "data"), { "enable-real-ip": "true" });
  assert.deepEqual(plan.problems, []);
  assert.deepEqual(reported(planWith({ "block-user-agents": "bot" }), /503/), ["admin", "login"]);
});

const operated = [
  crd("Database", "example.org"),
  make("Database.example.org a/db"),
  workload("Deployment a/operator"),
  workload("StatefulSet a/operand", {}, ownedBy("Database.example.org a/db")),
  workload("DaemonSet mesh/injector"),
  make("Service mesh/service", { spec: { selector: { app: "injector" } } }),
  make("MutatingWebhookConfiguration sidecars", {
    webhooks: [
      {
        clientConfig: { service: { namespace: "mesh", name: "service" } },
        rules: [{ apiGroups: [""], resources: ["pods"] }],
      },
    ],
  }),
];

test("sidecar injectors start first, and operators after their workloads", () => {
  const batches = batchesOf(planFor(operated).copies, "workloads");
  assert.equal(
    batches
      .map((batch) =>
        "copies" in batch ? batch.copies.map(({ object }) => nameOf(object)).join() : `(${batch.until})`,
      )
      .join(" "),
    "service injector (created) sidecars (ready) operand operator (created)",
  );
});

test("a LoadBalancer Service without an address follows those that keep theirs", () => {
  const spec = { type: "LoadBalancer" };
  const status = { loadBalancer: { ingress: [{ ip: "192.0.2.7" }] } };
  const { copies } = planFor([
    make("Service a/pending", { spec }),
    make("Service a/served", { spec, status }),
  ]);
  assert.deepEqual(
    batchesOf(copies, "workloads").flatMap((batch) =>
      "copies" in batch ? batch.copies.map(({ object }) => nameOf(object)).join() : [],
    ),
    ["served", "pending"],
  );
});

test("a removal stops operators before it deletes their resources, and retains the data of new PVCs", () => {
  const copies = planFor([...operated, make("Namespace a")]).copies.map(({ object }) => object);
  let objects = [
    ...copies,
    ...boundVolume("new", { persistentVolumeReclaimPolicy: "Delete" }),
    workload("Deployment mesh/unrelated"),
  ];
  assert.deepEqual(planRemoval(new Inventory(objects), "source").retain.map(nameOf), ["pv-new"]);
  for (const expected of [
    "sidecars,operator,operand",
    "injector",
    "db,service",
    "databases.example.org,a",
    "",
  ]) {
    const { remove } = planRemoval(new Inventory(objects), "source");
    assert.equal(remove.map(nameOf).join(), expected);
    objects = objects.filter((each) => !remove.includes(each));
  }
});

test("static volumes keep and share their directory on another machine, and stay on the same one", () => {
  const paths = { inner: "/srv/media/films", outer: "/srv/media/", twin: "/srv/media", other: "/srv/media2" };
  const objects = Object.entries(paths).flatMap(([name, path]) => boundVolume(name, { hostPath: { path } }));
  for (const { metadata } of objects) delete metadata.annotations;
  const transfers = (inputs: Partial<PlanInputs>) =>
    planFor([k3s, ...objects], inputs).volumes.map(({ claim, keepsPath }) => `${claim} ${keepsPath}`);
  assert.deepEqual(transfers({ target: snapshot(node("new")) }), ["outer true", "other true"]);
  assert.deepEqual(transfers({}), []);
  assert.deepEqual(transfers({ target: snapshot(node("old")), isSameMachine: true }), []);
  assert.equal(fieldOf(planFor(objects), "pv-inner", "spec", "persistentVolumeReclaimPolicy"), "Retain");
  objects.at(-1)!.metadata.annotations = { "trivet.dev/migrate-data": "true" };
  assert.deepEqual(transfers({}), ["other false"]);
});

test("protections that Trivet would not enforce are singled out", () => {
  const excluding = (name: string, ...except: string[]) =>
    make(`NetworkPolicy a/${name}`, {
      spec: { egress: [{ to: [{ ipBlock: { cidr: "0.0.0.0/0", except } }] }] },
    });
  const { lostProtections } = planFor([
    k3s,
    make("Ingress a/web", { spec: {} }),
    make("Pod a/web", { spec: { containers: [] }, status: { podIP: "10.1.0.5" } }),
    make("GlobalNetworkPolicy.crd.projectcalico.org deny"),
    make("Subnet.kubeovn.io private", { spec: { private: true } }),
    make("Subnet.kubeovn.io open", { spec: {} }),
    excluding("old-range", "10.1.0.0/16"),
    excluding("both-ranges", "10.1.0.0/16", "10.42.0.0/16"),
  ]);
  assert.deepEqual(
    lostProtections.map(({ name }) => name),
    ["deny", "private", "old-range"],
  );
});

test("a global server-snippet also protects an Ingress that has its own", () => {
  const key = `${prefix}server-snippet`;
  const plan = planFor([
    microk8s,
    make("ConfigMap ingress/nginx-load-balancer-microk8s-conf", { data: { "server-snippet": "deny all;" } }),
    ingress("web", { [key]: "gzip on;" }),
  ]);
  assert.equal(fieldOf(plan, "web", "metadata", "annotations", key), "gzip on;\ndeny all;");
});

test("the report names the routes that Trivet's ingress would not serve", () => {
  const objects = [
    ingress("sso", { [`${prefix}auth-url`]: "https://sso.example/" }),
    ingress("nas"),
    make("Service a/nas", { spec: { type: "ExternalName", externalName: "nas.example" } }),
    ingress("private", { "kubernetes.io/ingress.class": "internal" }),
    ingress("web", { [`${prefix}auth-secret`]: "users", [`${prefix}satisfy`]: "any" }),
    make("Service a/web", { spec: { ports: [{ port: 443 }] } }),
    make("Secret a/users", { data: { auth: btoa("ann:{SHA}x") } }),
    make("Ingress a/secure", {
      spec: { rules: [{ host: "h" }], tls: [{ hosts: ["h"], secretName: "users" }] },
    }),
  ];
  assert.deepEqual(reported(planFor(objects), /./), ["private", "sso", "nas"]);
});

test("Traefik moves if anything depends on its own features", () => {
  const ofChart = ofRelease("kube-system", "traefik");
  const plain = [
    k3s,
    traefikChart,
    make("IngressClass traefik", {}, ofChart),
    crd("IngressRoute", "traefik.io", ofRelease("kube-system", "traefik-crd")),
    make("IngressRoute.traefik.io kube-system/dashboard", {}, ofChart),
    ingress("web"),
  ];
  const args = ["--entryPoints.web.http.middlewares=a-sso@kubernetescrd"];
  for (const objects of [
    [bundledTraefik, make("IngressRoute.traefik.io a/admin")],
    [bundledTraefik, make("HelmChartConfig.helm.cattle.io kube-system/traefik")],
    [bundledTraefik, ingress("vault", { "traefik.ingress.kubernetes.io/router.tls": "true" })],
    [bundledTraefik, ingress("pasted", { [`${prefix}rewrite-target`]: "/" })],
    [bundledTraefik, make("Service a/web", { spec: { ports: [{ port: 443 }] } })],
    [workload("Deployment kube-system/traefik", { containers: [{ image: "traefik", args }] }, ofChart)],
  ]) {
    const plan = planFor([...plain, ...objects]);
    assert.equal(copied(plan).filter((name) => /^(traefik|dashboard)$/.test(name)).length, 3);
    assert.ok(!plan.settings.addons.includes("ingress"));
    assert.deepEqual(plan.lostProtections, []);
    const target = snapshot(make("IngressClass trivet"));
    assert.deepEqual(reported(planFor([...plain, ...objects], { target }), /WITHOUT TRAEFIK/), ["traefik"]);
  }
  assert.deepEqual(copied(planFor([...plain, bundledTraefik])), ["web"]);
});

test("Trivet's ingress takes the place of a Traefik with plain Ingresses, but not of the user's own", () => {
  const objects = [
    k3s,
    bundledTraefik,
    make("IngressClass traefik", {}, ofRelease("kube-system", "traefik")),
    make("Service kube-system/traefik", {
      spec: { selector: { app: "traefik" }, loadBalancerSourceRanges: ["192.0.2.0/24"] },
      status: { loadBalancer: { ingress: [{ ip: "192.0.2.20" }] } },
    }),
    make("IPAddressPool.metallb.io metallb-system/lan", { spec: { addresses: ["192.0.2.16/28"] } }),
    make("ConfigMap a/tunnel", { data: { origin: "http://traefik.kube-system.svc:80" } }),
    make("Ingress a/vault", { spec: { tls: [{ hosts: ["vault"] }] } }),
    ingress("dormant", { "kubernetes.io/ingress.class": "nginx" }),
  ];
  const plan = planFor([...objects, traefikChart]);
  assert.deepEqual(reported(plan, /contain traefik/), ["tunnel"]);
  assert.equal(fieldOf(plan, "vault", "metadata", "annotations", `${prefix}ssl-redirect`), "false");
  assert.deepEqual(
    plan.lostProtections.map(({ name }) => name),
    ["dormant", "traefik"],
  );
  assert.equal(plan.settings.ingressAddresses, "192.0.2.20");
  const target = snapshot(make("Service kube-system/trivet-ingress", { spec: { type: "LoadBalancer" } }));
  assert.deepEqual(reported(planFor([...objects, traefikChart], { target }), /at 192.0.2.20/), ["traefik"]);
  const own = planFor(objects);
  assert.deepEqual(
    own.leftBehind.map(({ name }) => name),
    ["old", "lan"],
  );
  assert.ok(!own.settings.addons.includes("ingress"));
});

test("Kube-OVN stays behind, and tools and settings for the old cluster are reported", () => {
  const plan = planFor([
    node("edge", { "svccontroller.k3s.cattle.io/enablelb": "true" }),
    ...["kube-ovn-cni", "ovs-ovn", "ovn-central"].map((name) =>
      running("kubeovn/kube-ovn", `DaemonSet kube-system/${name}`),
    ),
    running("metallb/speaker", "DaemonSet metallb-system/speaker", {
      labels: { "helm.toolkit.fluxcd.io/name": "metallb" },
    }),
    workload("DaemonSet kube-system/vip", { containers: [{ image: "ghcr.io/kube-vip/kube-vip:v1" }] }),
    make("Service a/fixed", { spec: { type: "LoadBalancer", loadBalancerIP: "192.0.2.9" } }),
  ]);
  assert.deepEqual(copied(plan), ["vip", "fixed"]);
  assert.deepEqual(reported(plan, /./), ["edge", "fixed", "vip", "speaker"]);
});
