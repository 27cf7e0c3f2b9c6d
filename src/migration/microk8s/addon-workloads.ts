/** Recognizes kubectl commands that address the workload of a MicroK8s add-on. Trivet's add-ons have no pods. Pure. */
import { parseArgs } from "node:util";

export interface WorkloadCommand {
  addon: string;
  /** The arguments with which `kubectl get` finds the workload, in case the user has installed one. */
  object: string[];
  isChange: boolean;
}

/** Each pattern matches the namespace, followed by the resource and name, or by a selector of pods. */
const workloads: [pattern: RegExp, addon: string][] = [
  [/^kube-system (deploy\S*[/ ]coredns|pods? (-l k8s-app=kube-dns|--all))$/, "dns"],
  [/^kube-system (deploy\S*[/ ]|pods? -l k8s-app=)hostpath-provisioner$/, "hostpath-storage"],
  [/^kube-system (deploy\S*[/ ]|pods? -l k8s-app=)metrics-server$/, "metrics-server"],
  [
    /^kube-system ((ds|daemonset\S*|deploy\S*)[/ ]|pods? -l k8s-app=)calico-(node|kube-controllers)$/,
    "ha-cluster",
  ],
  [
    /^container-registry (deploy\S*[/ ]registry|pvc[/ ]registry-claim|pods? (-l app=registry|--all))$/,
    "registry",
  ],
  [
    /^ingress ((ds|daemonset\S*)[/ ]nginx-ingress-microk8s-controller|pods? (-l name=nginx-ingress-microk8s|--all))$/,
    "ingress",
  ],
];

const options = {
  namespace: { type: "string", short: "n" },
  selector: { type: "string", short: "l" },
  all: { type: "boolean" },
  timeout: { type: "string" },
  for: { type: "string" },
  watch: { type: "boolean", short: "w" },
  patch: { type: "string", short: "p" },
  "patch-file": { type: "string" },
  type: { type: "string" },
  replicas: { type: "string" },
} as const;

/** Returns undefined unless the command's goal holds whenever the add-on is enabled. */
export function workloadCommandOf(args: string[]): WorkloadCommand | undefined {
  const { values, positionals } = parseArgs({ args, options, strict: false });
  // Another flag may select a different cluster, or ask for output.
  if (Object.keys(values).some((flag) => !(flag in options))) return undefined;
  if (values.for === "delete" || values.replicas === "0") return undefined;
  const words = [...positionals, ...(values.selector === undefined ? [] : ["-l", values.selector])];
  const [, verb = "", target = ""] =
    /^(rollout status|wait|rollout restart|patch|scale) (.+)/.exec(words.join(" ")) ?? [];
  const namespace = String(values.namespace);
  const addon = workloads.find(([pattern]) =>
    pattern.test(`${namespace} ${target}${values.all ? " --all" : ""}`),
  )?.[1];
  // Scripts patch CoreDNS to place its pods, and every node serves DNS. A patch of another add-on configures it.
  if (addon === undefined || (/^(patch|scale)/.test(verb) && addon !== "dns")) return undefined;
  return { addon, object: ["-n", namespace, ...target.split(" ")], isChange: !/status|wait/.test(verb) };
}
