/** Describes the components that Trivet replaces, according to k3s' `manifests` and MicroK8s' core add-ons. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Inventory } from "./inventory.ts";
import type { Distribution } from "./plan.ts";
import { isTraefikNeeded } from "./traefik.ts";

export interface Component {
  title: string;
  /** Without it, the component is recognized in every distribution. */
  distribution?: Distribution;
  /** The HelmChart that k3s must have installed from its bundle. */
  chart?: string;
  /** Matches the candidates that are cluster-scoped or in `home`, and the Helm releases there. */
  names?: RegExp;
  /** Defaults to kube-system. */
  home?: string;
  /** All built-in objects in these are candidates. */
  namespaces?: string[];
  /** Matches an image of each of its workloads. */
  images?: RegExp;
  /** Matches "KIND [NAMESPACE/]NAME" of its objects that have no reference to the others. */
  identities?: RegExp;
  /** Its Helm releases without a workload, as NAMESPACE/NAME. */
  releases?: string[];
  /** Matches the types of its custom resources, which also selects their CRDs. */
  types?: RegExp;
  /** Matches the names of the files from which k3s installs it. */
  manifests?: RegExp;
  /** Reports whether Trivet cannot replace it in this cluster, so that it is copied. */
  isNeeded?(source: Inventory, members: ReadonlySet<KubeObject>): boolean;
}

export const localProvisioners =
  /^(microk8s\.io\/hostpath|rancher\.io\/local-path|cluster\.local\/local-path-provisioner)$/;

const traefik = { title: "Traefik", names: /^traefik($|-)/, images: /traefik/, isNeeded: isTraefikNeeded };

export const components: readonly Component[] = [
  {
    title: "CoreDNS",
    names: /^((system:)?coredns|kube-dns|node-local-dns)$/,
    images: /coredns|k8s-dns-node-cache/,
    identities:
      /^(ConfigMap kube-system\/(coredns(-custom)?|kube-dns|cluster-dns)|Service kube-system\/kube-dns)$/,
    manifests: /^coredns$/,
  },
  {
    title: "the pod network",
    names:
      /^(calico|cilium|hubble|tigera|(kube-)?flannel|kube-(proxy|router)|kindnet|canal|weave-net|(system:)?(kube-|ovs-)?ovn)($|-)/,
    namespaces: ["calico-system", "calico-apiserver", "tigera-operator", "kube-flannel"],
    images: /calico|cilium|tigera|flannel|kube-(proxy|router|ovn)|kindnet|weave/,
    identities: /^(ConfigMap kube-system\/calico-config|ServiceAccount kube-system\/calico-cni-plugin)$/,
    types: /\.(projectcalico\.org|tigera\.io|cilium\.io|kubeovn\.io)$/,
  },
  {
    title: "the volume provisioner",
    names: /^(hostpath-provisioner|microk8s-hostpath|local-path(-config|-provisioner.*)?)$/,
    namespaces: ["local-path-storage"],
    images: /(hostpath|local-path)-provisioner/,
    identities: /^StorageClass (microk8s-hostpath|local-path)$/,
    manifests: /^local-storage$/,
  },
  {
    title: "metrics-server",
    names: /^(system:)?metrics-server($|[-:])/,
    namespaces: ["metrics-server"],
    images: /metrics-server/,
    identities: /^(ClusterRole system:aggregated-metrics-reader|APIService v1beta1\.metrics\.k8s\.io)$/,
  },
  {
    title: "MetalLB",
    names: /^metallb($|[-:])/,
    namespaces: ["metallb-system", "metallb"],
    images: /metallb/,
    identities: /^(ConfigMap metallb-system\/config|Secret metallb-system\/memberlist)$/,
    types: /\.metallb\.io$/,
  },
  {
    title: "ServiceLB",
    distribution: "k3s",
    names: /^svclb($|-)/,
    images: /klipper-lb/,
    identities: /^ServiceAccount kube-system\/svclb$/,
  },
  { ...traefik, distribution: "k3s", chart: "traefik", releases: ["kube-system/traefik-crd"] },
  { ...traefik, distribution: "microk8s", home: "ingress" },
  {
    title: "the ingress add-on",
    distribution: "microk8s",
    home: "ingress",
    names: /^nginx-.*microk8s/,
    images: /ingress-nginx|nginx-ingress/,
    identities:
      /^ConfigMap ingress\/(nginx-(load-balancer|ingress-(tcp|udp))-microk8s-conf|ingress-controller-leader(-public|-nginx)?)$/,
  },
  {
    title: "k3s",
    distribution: "k3s",
    identities:
      /^(Secret kube-system\/(k3s-serving|.*\.node-password\.k3s)|ConfigMap kube-system\/k3s-etcd-snapshots)$/,
    releases: ["kube-system/gateway-api-crd"],
    types: /\.(k3s|helm)\.cattle\.io$/,
    manifests: /^(ccm|rolebindings|runtimes)$/,
  },
  { title: "MicroK8s", distribution: "microk8s", identities: /^ClusterRoleBinding microk8s-admin$/ },
  {
    title: "kubeadm",
    identities:
      /^(\w*Role(Binding)? (kube-system\/|kube-public\/)?kubeadm:.*|ConfigMap kube-system\/(kubeadm-config|kubelet-config(-1\.\d+)?))$/,
  },
];
