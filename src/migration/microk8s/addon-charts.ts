/** The Helm charts that provide some of MicroK8s' add-ons, with the release names and namespaces that scripts expect. */
import { join } from "node:path";
import { nodePaths } from "#cluster/state/paths.ts";
import type { AddonSource } from "#addons/installer/source.ts";

export interface Chart extends AddonSource {
  name: string;
}

/** Returns the charts in the order of their installation. */
export type Charts = (dataDir: string) => Chart[];

export const argoCd: Charts = () => [
  {
    name: "argo-cd",
    namespace: "argocd",
    source: "argo-cd",
    repo: "https://argoproj.github.io/argo-helm",
    version: "10.1.1",
  },
];

export const certManager: Charts = () => [
  {
    name: "cert-manager",
    namespace: "cert-manager",
    source: "cert-manager",
    repo: "https://charts.jetstack.io",
    version: "v1.21.1",
    set: ["crds.enabled=true"],
  },
];

export const gpuOperator: Charts = (dataDir) => [
  {
    name: "gpu-operator",
    namespace: "gpu-operator-resources",
    source: "gpu-operator",
    repo: "https://helm.ngc.nvidia.com/nvidia",
    version: "v26.7.0",
    // The standard socket may belong to Docker's containerd.
    set: [
      `toolkit.env[0].name=CONTAINERD_SOCKET,toolkit.env[0].value=${nodePaths(dataDir).containerdSocket}`,
    ],
  },
];

/** Has the two gateways of the profile that MicroK8s installs. */
export const istio: Charts = () =>
  [
    { name: "istio-base", source: "base" },
    { name: "istiod", source: "istiod" },
    { name: "istio-ingressgateway", source: "gateway" },
    { name: "istio-egressgateway", source: "gateway", set: ["service.type=ClusterIP"] },
  ].map((chart) => ({
    ...chart,
    namespace: "istio-system",
    repo: "https://blob.istio.io/istio-release/charts",
    version: "1.31.4",
  }));

export const prometheusStack: Charts = () => [
  {
    name: "kube-prom-stack",
    namespace: "observability",
    source: "kube-prometheus-stack",
    repo: "https://prometheus-community.github.io/helm-charts",
    version: "88.5.3",
    values: [join(import.meta.dirname, "../../../docs/kube-prometheus-stack.yaml")],
  },
];
