/** The objects of a k3s with its packaged components, and with a user's HelmChart, and an IngressRoute that guards a path. */
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { stringify } from "yaml";
import { distributions, k3sManifests } from "./distributions.ts";
import { chartPath } from "./helm.ts";
import { binding, component, crd, manifest } from "./manifests.ts";
import type { Manifest } from "./manifests.ts";
import { coreDns, storageClass, traefikRelease } from "./system.ts";
import type { System } from "./system.ts";

const { k3s } = distributions;
const images = {
  coreDns: "docker.io/rancher/mirrored-coredns-coredns:1.14.3",
  provisioner: "docker.io/rancher/local-path-provisioner:v0.0.29",
  serviceLb: "docker.io/rancher/klipper-lb:v0.4.13",
  traefik: "docker.io/rancher/mirrored-library-traefik:3.6.13",
};
const addonType = "k3s.cattle.io/v1 Addon";
const chartType = "helm.cattle.io/v1 HelmChart";
/** Traefik reads none of its resources until all of them are served. */
const traefikKinds =
  "IngressRoute IngressRouteTCP IngressRouteUDP Middleware MiddlewareTCP ServersTransport ServersTransportTCP TLSOption TLSStore TraefikService";
const traefikTypes = traefikKinds.split(" ").map((kind) => `traefik.io/v1alpha1 ${kind}`);

export const bannerValues = { text: "summer sale" };

export function k3sSystem(serverAddress: string): System {
  // k3s applies each file of its manifests directory as an Addon. "banner" is the user's.
  const addons = Object.entries({
    coredns: coreDns(k3s, images.coreDns, "system:coredns"),
    "local-storage": localStorage(),
    runtimes: [manifest("node.k8s.io/v1 RuntimeClass", "crun", { handler: "crun" })],
    traefik: [helmChart("traefik", { chart: "https://%{KUBERNETES_API}%/static/charts/traefik-1.0.0.tgz" })],
    banner: [
      helmChart("banner", {
        chartContent: execFileSync("tar", ["-cz", "-C", chartPath(""), "banner"]).toString("base64"),
        targetNamespace: "shop",
        valuesContent: stringify(bannerValues),
      }),
    ],
  }).map(([name, objects]) => ({
    path: `kube-system/${name}`,
    source: `${k3sManifests}/${name}.yaml`,
    objects,
  }));
  return {
    images: Object.values(images),
    crds: [addonType, chartType, `${chartType}Config`, ...traefikTypes].map((type) => crd(type)),
    objects: [
      ...addons.flatMap(({ path, source, objects }) => [
        manifest(addonType, path, { spec: { source } }),
        ...ownedBy(addonType, path, objects),
      ]),
      ...["traefik", "banner"].flatMap(helmControllerObjects),
      ...serviceLb("kube-system", "traefik", [80, 443]),
      ...serviceLb("shop", "public", [8088]),
      manifest("v1 Secret", "kube-system/n1.node-password.k3s", { stringData: { hash: "unused" } }),
      ...guardedRoute(),
    ],
    releases: [
      traefikRelease("Deployment", "kube-system", images.traefik, ["traefik"]),
      { namespace: "shop", chart: "banner", values: bannerValues },
    ],
    loadBalancers: { "kube-system/traefik": serverAddress, "shop/public": serverAddress },
    files: Object.fromEntries(
      addons.map(({ source, objects }) => [source, objects.map((each) => stringify(each)).join("---\n")]),
    ),
  };
}

/** k3s' controllers record ownership in annotations, not in owner references. */
function ownedBy(type: string, path: string, objects: Manifest[]): Manifest[] {
  const [namespace, name] = path.split("/") as [string, string];
  return objects.map(({ metadata, ...rest }) => ({
    ...rest,
    metadata: {
      ...metadata,
      labels: { ...metadata.labels, "objectset.rio.cattle.io/hash": hash("sha1", type + path) },
      annotations: {
        ...metadata.annotations,
        "objectset.rio.cattle.io/owner-gvk": type.replace(" ", ", Kind="),
        "objectset.rio.cattle.io/owner-name": name,
        "objectset.rio.cattle.io/owner-namespace": namespace,
      },
    },
  }));
}

function guardedRoute(): Manifest[] {
  const route = {
    kind: "Rule",
    match: "Host(`shop.example.com`) && PathPrefix(`/admin`)",
    middlewares: [{ name: "office" }],
    services: [{ name: "web", port: 80 }],
  };
  return [
    manifest("traefik.io/v1alpha1 Middleware", "shop/office", {
      spec: { ipAllowList: { sourceRange: ["198.51.100.0/24"] } },
    }),
    manifest("traefik.io/v1alpha1 IngressRoute", "shop/admin", { spec: { routes: [route] } }),
  ];
}

function localStorage(): Manifest[] {
  const nodePathMap = [{ node: "DEFAULT_PATH_FOR_NON_LISTED_NODES", paths: [k3s.storage.directory] }];
  return [
    storageClass(k3s),
    manifest("v1 ConfigMap", "kube-system/local-path-config", {
      data: { "config.json": JSON.stringify({ nodePathMap }) },
    }),
    ...component({
      kind: "Deployment",
      path: "kube-system/local-path-provisioner",
      labels: { app: "local-path-provisioner" },
      image: images.provisioner,
      account: "local-path-provisioner-service-account",
      rbac: { role: "local-path-provisioner-role", binding: "local-path-provisioner-bind" },
    }),
  ];
}

function helmChart(name: string, spec: object): Manifest {
  const metadata = { finalizers: ["wrangler.cattle.io/on-helm-chart-remove"] };
  return manifest(chartType, `kube-system/${name}`, { metadata, spec });
}

function helmControllerObjects(chart: string): Manifest[] {
  return ownedBy(chartType, `kube-system/${chart}`, [
    manifest("v1 ServiceAccount", `kube-system/helm-${chart}`),
    binding(`helm-kube-system-${chart}`, "cluster-admin", `kube-system/helm-${chart}`),
    manifest("v1 ConfigMap", `kube-system/chart-content-${chart}`),
    manifest("v1 Secret", `kube-system/chart-values-${chart}`),
  ]);
}

/** The pods only occupy the host ports. kube-proxy forwards the traffic, since the Service has the node's address. */
function serviceLb(namespace: string, service: string, ports: number[]): Manifest[] {
  const [account, ...workload] = component({
    kind: "DaemonSet",
    path: `kube-system/svclb-${service}-${hash("sha1", service).slice(0, 8)}`,
    labels: {
      "svccontroller.k3s.cattle.io/svcname": service,
      "svccontroller.k3s.cattle.io/svcnamespace": namespace,
    },
    image: images.serviceLb,
    account: "svclb",
    container: { ports: ports.map((port) => ({ containerPort: port, hostPort: port })) },
  });
  return [account!, ...ownedBy("/v1 Service", `${namespace}/${service}`, workload)];
}
