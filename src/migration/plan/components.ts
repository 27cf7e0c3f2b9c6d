/**
 * Recognizes the objects of the source's own components, which Trivet replaces. The names are those in k3s' `manifests`
 * and in MicroK8s' core add-ons. An object that matches no rule is the user's.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { isBuiltIn } from "#ops/undo/plan/catalog.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { definedType, typeOf } from "#ops/undo/plan/identity.ts";
import { helmStatusOf } from "#ops/undo/plan/special-kinds.ts";
import { nameOf } from "./inventory.ts";
import type { Distribution } from "./plan.ts";

interface Component {
  title: string;
  /** Without it, the component is recognized in every distribution. */
  distribution?: Distribution;
  /** Matches built-in objects that are cluster-scoped or in `home`, and the Helm releases there. */
  names?: RegExp;
  /** Defaults to kube-system. */
  home?: string;
  /** Namespaces that contain nothing else. */
  namespaces?: string[];
  /** Matches the types of its custom resources, which also selects their CRDs. */
  types?: RegExp;
  /** Matches the names of the files from which k3s installs it. */
  manifests?: RegExp;
}

const components: Component[] = [
  {
    title: "CoreDNS",
    names: /^((system:)?coredns|coredns-custom|kube-dns|cluster-dns|node-local-dns)$/,
    manifests: /^coredns$/,
  },
  {
    title: "the pod network",
    names:
      /^(calico|cilium|hubble|tigera|(kube-)?flannel|kube-(proxy|router)|kindnet|canal|weave-net|(system:)?(kube-|ovs-)?ovn)($|-)/,
    namespaces: ["calico-system", "calico-apiserver", "tigera-operator", "kube-flannel"],
    types: /\.(projectcalico\.org|tigera\.io|cilium\.io|kubeovn\.io)$/,
  },
  {
    title: "the volume provisioner",
    names: /^(hostpath-provisioner|microk8s-hostpath|local-path(-config|-provisioner.*)?)$/,
    namespaces: ["local-path-storage"],
    manifests: /^local-storage$/,
  },
  {
    title: "metrics-server",
    names: /^((system:)?metrics-server($|[-:])|system:aggregated-metrics-reader$|v1beta1\.metrics\.k8s\.io$)/,
    namespaces: ["metrics-server"],
  },
  {
    title: "MetalLB",
    names: /^metallb($|[-:])/,
    namespaces: ["metallb-system", "metallb"],
    types: /\.metallb\.io$/,
  },
  { title: "ServiceLB", distribution: "k3s", names: /^svclb($|-)/ },
  { title: "Traefik", distribution: "k3s", names: /^traefik(-crd|-kube-system)?$/ },
  {
    title: "the ingress add-on",
    distribution: "microk8s",
    home: "ingress",
    names: /^(traefik|nginx-.*microk8s.*|ingress-controller-leader.*)$/,
  },
  {
    title: "k3s",
    distribution: "k3s",
    names:
      /^(k3s-(serving|etcd-.*|cloud-controller-manager.*)|system:k3s-controller|gateway-api-crd)$|\.node-password\.k3s$/,
    types: /\.(k3s|helm)\.cattle\.io$/,
    manifests: /^(ccm|rolebindings|runtimes)$/,
  },
  { title: "MicroK8s", distribution: "microk8s", names: /^microk8s-admin$/ },
  { title: "kubeadm", names: /^(kubeadm[-:]|kubelet-config)/ },
];

/** Returns the title of the component that the object belongs to. */
export function componentOf(object: KubeObject, distribution: Distribution): string | undefined {
  if (k3sOwnerOf(object, "HelmChart") !== undefined) return "k3s";
  return components.find(
    (each) => (each.distribution ?? distribution) === distribution && belongsTo(object, each),
  )?.title;
}

/** k3s serves its bundled charts itself. */
export function isBundledChart(chart: KubeObject): boolean {
  const { chart: url = "" } = specOf<{ chart: string }>(chart);
  return url.includes("%{KUBERNETES_API}%") && /^(traefik|gateway-api)/.test(nameOf(chart));
}

/** k3s records in annotations which manifest file (an Addon) or HelmChart made it create an object. */
export function k3sOwnerOf(
  { metadata: { annotations = {} } }: KubeObject,
  kind: "Addon" | "HelmChart",
): string | undefined {
  const isOwned = annotations["objectset.rio.cattle.io/owner-gvk"]?.endsWith(`.cattle.io/v1, Kind=${kind}`);
  return isOwned ? annotations["objectset.rio.cattle.io/owner-name"] : undefined;
}

function belongsTo(object: KubeObject, component: Component): boolean {
  const { names, home = "kube-system", namespaces = [], types, manifests } = component;
  const type = typeOf(object);
  if (type === "Namespace") return namespaces.includes(nameOf(object));
  // These components keep no data, so a volume with a similar name is the user's.
  if (type.startsWith("PersistentVolume")) return false;
  if (types?.test(definedType(object) ?? type) || manifests?.test(k3sOwnerOf(object, "Addon") ?? ""))
    return true;
  const release = releaseOf(object);
  const { namespace = home, name = "" } = release ?? object.metadata;
  if (namespaces.includes(namespace)) return true;
  return namespace === home && (release !== undefined || isBuiltIn(type)) && names?.test(name) === true;
}

/** Returns the Helm release that installed the object, or that the object records. */
function releaseOf(object: KubeObject): Record<"namespace" | "name", string | undefined> | undefined {
  const { namespace, labels = {}, annotations = {} } = object.metadata;
  if (helmStatusOf(object) !== undefined) return { namespace, name: labels["name"] };
  const name = annotations["meta.helm.sh/release-name"];
  return name === undefined ? undefined : { namespace: annotations["meta.helm.sh/release-namespace"], name };
}
