/** Translates MicroK8s' add-on names and arguments, `[REPOSITORY/]NAME[:ARGUMENT]`, into Trivet's. Pure. */
import { isIP } from "node:net";
import type { AddonName } from "#kube/contracts/addons.ts";
import { parseRanges } from "#kube/kinds/ip-ranges.ts";
import { argoCd, certManager, gpuOperator, istio, prometheusStack } from "./addon-charts.ts";
import type { Charts } from "./addon-charts.ts";

interface Equivalent {
  description: string;
  /** Trivet's built-in add-ons. Others may need all but the first, so only it is disabled. */
  addons: readonly AddonName[];
  /** A feature with neither add-ons nor charts is always on. */
  charts?: Charts;
  /** Returns undefined for an argument that has no equivalent. */
  parse?(argument: string): AddonSettings | undefined;
}

interface AddonSettings {
  pool?: string;
  /** An empty list selects the host's name servers. */
  nameservers?: string[];
  defaultCertificate?: { namespace: string; name: string };
  note?: string;
}

export interface AddonRequest extends AddonSettings {
  name: string;
  addons: readonly AddonName[];
  charts?: Charts;
}

const storage: Equivalent = {
  description: "Local volumes, in the class microk8s-hostpath",
  addons: ["storage", "compatibility-classes"],
};
const helm: Equivalent = { description: "Helm, downloaded on first use", addons: [] };
const nvidia: Equivalent = { description: "NVIDIA's GPU Operator", addons: [], charts: gpuOperator };
const observability: Equivalent = {
  description: "kube-prometheus-stack, without Loki and Tempo",
  addons: [],
  charts: prometheusStack,
};

export const equivalents: ReadonlyMap<string, Equivalent> = new Map(
  Object.entries<Equivalent>({
    argocd: { description: "Argo CD", addons: [], charts: argoCd },
    "cert-manager": { description: "cert-manager", addons: [], charts: certManager },
    community: { description: "The names of community add-ons", addons: [] },
    dashboard: { description: "Trivet's web dashboard", addons: ["dashboard"] },
    dns: { description: "Cluster DNS", addons: [], parse: parseNameservers },
    gpu: nvidia,
    "ha-cluster": { description: "High availability from three nodes on", addons: [] },
    helm,
    helm3: helm,
    "hostpath-storage": storage,
    ingress: {
      description: "Ingress, in the classes public and nginx",
      addons: ["ingress", "compatibility-classes"],
      parse: parseCertificate,
    },
    istio: { description: "Istio, with an ingress and an egress gateway", addons: [], charts: istio },
    metallb: {
      description: "A pool of addresses for LoadBalancer Services",
      addons: ["loadbalancer"],
      parse: parsePool,
    },
    "metrics-server": { description: "Resource metrics of nodes and pods", addons: ["metrics"] },
    nvidia,
    observability,
    prometheus: observability,
    rbac: { description: "Role-based access control", addons: [] },
    registry: {
      description: "Image registry on port 32000",
      addons: ["registry"],
      parse: parseRegistrySize,
    },
    storage,
  }),
);

const chart = (name: string, repository: string, namespace: string): string =>
  `install its chart with "trivet enable ${name} --repo https://${repository} -n ${namespace}"`;
const anyChart =
  'install its Helm chart with "trivet enable CHART --repo URL", or its manifests with "trivet enable ./DIRECTORY"';
const each = (names: string, advice: string): [string, string][] =>
  names.split(/\s+/).map((name) => [name, advice]);

/** How to get the add-ons that Trivet lacks. */
const alternatives: ReadonlyMap<string, string> = new Map([
  ["cis-hardening", "follow the production checklist in the manual"],
  [
    "host-access",
    `pods reach their host at status.hostIP; for MicroK8s' fixed address, run "ip address add 10.0.1.1/32 dev lo"`,
  ],
  ["minio", chart("operator", "operator.min.io", "minio-operator")],
  ["rook-ceph", chart("rook-ceph", "charts.rook.io/release", "rook-ceph")],
  ...each("cilium kube-ovn", `create the cluster with "trivet up --cni none", then ${anyChart}`),
  ...each("kata kwasm", 'install the runtime on each node, and add it with "trivet up --runtimes"'),
  ...each(
    `ambassador amd cloudnative-pg dashboard-ingress easyhaproxy falco fluentd forgejo gopaddle inaccel jaeger keda
    knative kubearmor kubeflow linkerd mayastor microcks multus nfs ngrok openebs openfaas osm-edge parking portainer shifu
    sriov-device-plugin stunner traefik trivy`,
    anyChart,
  ),
]);

/** Returns undefined unless the word names one of MicroK8s' add-ons. */
export function splitAddonWord(word: string): { name: string; argument: string } | undefined {
  const [, name = "", argument = ""] = /^(?:(?:core|community)\/)?([\w-]+)(?::(.*))?$/s.exec(word) ?? [];
  return equivalents.has(name) || alternatives.has(name) ? { name, argument } : undefined;
}

/**
 * Separates MicroK8s' add-ons from the other words, which include those that `isNative` accepts. `options` are the
 * arguments that were given as flags, as KEY=VALUE. Throws for a request that Trivet cannot fulfil.
 */
export function translateAddons(
  verb: "enable" | "disable",
  words: readonly string[],
  isNative: (word: string) => boolean,
  options: readonly string[] = [],
): { requests: AddonRequest[]; others: string[] } {
  const requests: AddonRequest[] = [];
  const others: string[] = [];
  for (const word of attachArguments(words, options)) {
    const parts = isNative(word) ? undefined : splitAddonWord(word);
    if (parts === undefined) others.push(word);
    else requests.push((verb === "enable" ? enableRequest : disableRequest)(parts.name, parts.argument));
  }
  return { requests, others };
}

/** Rewrites `metallb RANGE` and `registry --size SIZE` to the form with a colon. */
function attachArguments(words: readonly string[], options: readonly string[]): readonly string[] {
  const [first = "", ...rest] = words;
  if (options.length > 0 && (rest.length > 0 || splitAddonWord(first)?.argument !== ""))
    throw new Error(`--${options[0]} requires exactly one of MicroK8s' add-ons, without other arguments`);
  const hasAddresses =
    /^(core\/)?(dns|metallb)$/.test(first) && rest.every((word) => /^(\d+\.|[\da-f]{0,4}:)/i.test(word));
  const values = [...options, ...(hasAddresses ? rest : [])];
  return values.length > 0 ? [`${first}:${values.join()}`] : words;
}

function enableRequest(name: string, argument: string): AddonRequest {
  const equivalent = equivalents.get(name);
  if (equivalent === undefined) throw new Error(`Trivet has no add-on "${name}": ${alternatives.get(name)}`);
  const settings = argument === "" ? {} : equivalent.parse?.(argument);
  if (settings === undefined) throw unsupportedArgument(name, argument);
  const { addons, charts } = equivalent;
  return { name, addons, ...(charts && { charts }), ...settings };
}

function disableRequest(name: string, argument: string): AddonRequest {
  if (name === "rbac")
    throw new Error('RBAC cannot be disabled: grant access with "kubectl create rolebinding"');
  const { addons = [], charts } = equivalents.get(name) ?? {};
  const request = { name, addons: addons.slice(0, 1), ...(charts && { charts }) };
  // Scripts disable DNS to enable it again with other name servers.
  if (argument === "") return { ...request, ...(name === "dns" && { nameservers: [] }) };
  if (argument === "destroy-storage" && equivalents.get(name) === storage)
    return { ...request, note: "no volume was deleted: delete the PVCs to free their space" };
  throw unsupportedArgument(name, argument);
}

function unsupportedArgument(name: string, argument: string): Error {
  return new Error(
    `add-on "${name}" does not take ${JSON.stringify(argument)}: see "MicroK8s commands" in the manual`,
  );
}

function parseNameservers(argument: string): AddonSettings {
  const nameservers = argument === "/etc/resolv.conf" ? [] : argument.split(",").map((word) => word.trim());
  const invalid = nameservers.find((address) => isIP(address) === 0);
  if (invalid !== undefined)
    throw new Error(`the name server ${JSON.stringify(invalid)} is not a valid IP address`);
  return { nameservers };
}

function parsePool(pool: string): AddonSettings {
  parseRanges(pool);
  return { pool };
}

function parseCertificate(argument: string): AddonSettings | undefined {
  const [, namespace, name] = /^default-ssl-certificate=([a-z\d-]+)\/([a-z\d.-]+)$/.exec(argument) ?? [];
  return namespace && name ? { defaultCertificate: { namespace, name } } : undefined;
}

function parseRegistrySize(argument: string): AddonSettings | undefined {
  if (!argument.split(",").every((word) => /^((size=)?\d\w*|storageclass=[\w.-]+)$/.test(word)))
    return undefined;
  return { note: "the registry stores images in the data directory, so it needs no size or StorageClass" };
}
