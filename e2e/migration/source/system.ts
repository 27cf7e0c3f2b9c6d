/**
 * The system components that both distributions have. CoreDNS and Traefik are real. To save time, their binaries are
 * mounted from the host, and every system image is a renamed pause image.
 */
import { clients } from "../../../scripts/test-programs/clients.ts";
import type { Distribution } from "./distributions.ts";
import { component, manifest } from "./manifests.ts";
import type { Manifest } from "./manifests.ts";

/** What a distribution, and a user of its add-ons, have put into the cluster. */
export interface System {
  images: string[];
  crds: Manifest[];
  objects: Manifest[];
  releases: { namespace: string; chart: string; values: object }[];
  /** The addresses of LoadBalancer Services, by NAMESPACE/NAME. */
  loadBalancers: Record<string, string>;
  /** The files to write on the server, by path. */
  files: Record<string, string>;
}

export function storageClass({ storage }: Distribution): Manifest {
  return manifest("storage.k8s.io/v1 StorageClass", storage.className, {
    metadata: { annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
    provisioner: storage.provisioner,
    volumeBindingMode: "WaitForFirstConsumer",
  });
}

export function coreDns({ dnsAddress }: Distribution, image: string, role: string): Manifest[] {
  const labels = { "k8s-app": "kube-dns" };
  const Corefile = ".:53 {\n  errors\n  kubernetes cluster.local in-addr.arpa ip6.arpa\n}\n";
  return [
    manifest("v1 ConfigMap", "kube-system/coredns", { data: { Corefile } }),
    manifest("v1 Service", "kube-system/kube-dns", {
      metadata: { labels },
      spec: { clusterIP: dnsAddress, selector: labels, ports: [{ name: "dns", port: 53, protocol: "UDP" }] },
    }),
    ...component({
      kind: "Deployment",
      path: "kube-system/coredns",
      labels,
      image,
      rbac: { role },
      container: {
        command: ["/bin/coredns", "-conf", "/etc/coredns/Corefile"],
        securityContext: { runAsUser: 0 },
        volumeMounts: [binaries.mount, { name: "config", mountPath: "/etc/coredns" }],
      },
      pod: { volumes: [binaries.volume, { name: "config", configMap: { name: "coredns" } }] },
    }),
  ];
}

/** As a DaemonSet, Traefik binds host ports. The first of the classes is the default. */
export function traefikRelease(
  kind: "Deployment" | "DaemonSet",
  namespace: string,
  image: string,
  classes: string[],
): System["releases"][number] {
  const labels = { "app.kubernetes.io/name": "traefik" };
  const ports = [
    { name: "web", port: 80, targetPort: 8000 },
    { name: "websecure", port: 443, targetPort: 8443 },
  ];
  const objects = [
    ...component({
      kind,
      path: `${namespace}/traefik`,
      labels,
      image,
      rbac: { role: `traefik-${namespace}` },
      container: {
        command: [
          "/bin/traefik",
          "--global.checkNewVersion=false",
          "--providers.kubernetesIngress",
          ...(kind === "Deployment" ? ["--providers.kubernetesCRD"] : []),
        ],
        args: [
          ...ports.map(({ name, targetPort }) => `--entryPoints.${name}.address=:${targetPort}`),
          "--entryPoints.websecure.http.tls=true",
        ],
        ports: ports.map(({ port, targetPort }) => ({
          containerPort: targetPort,
          ...(kind === "DaemonSet" && { hostPort: port }),
        })),
        volumeMounts: [binaries.mount, { name: "loader", mountPath: loader, readOnly: true }],
      },
      pod: { volumes: [binaries.volume, { name: "loader", hostPath: { path: loader } }] },
    }),
    manifest("v1 Service", `${namespace}/traefik`, {
      spec: { type: "LoadBalancer", selector: labels, ports },
    }),
    ...classes.map((name, index) =>
      manifest("networking.k8s.io/v1 IngressClass", name, {
        metadata: { annotations: { "ingressclass.kubernetes.io/is-default-class": String(index === 0) } },
        spec: { controller: "traefik.io/ingress-controller" },
      }),
    ),
  ];
  return { namespace, chart: "traefik", values: { objects } };
}

/** Traefik is position-independent, so it needs the dynamic loader, but no libraries. */
const loader = "/lib64/ld-linux-x86-64.so.2";
const binaries = {
  volume: { name: "binaries", hostPath: { path: clients.path("") } },
  mount: { name: "binaries", mountPath: "/bin", readOnly: true },
};
