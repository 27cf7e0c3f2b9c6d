/** Installs kube-prometheus-stack in a lab, with the values that Trivet ships. */
import { globSync } from "node:fs";
import { basename, join } from "node:path";
import { cliTools } from "../../../scripts/test-programs/clients.ts";
import { launcher, must, root } from "../../harness/harness.ts";
import type { TestLab } from "../../harness/lab.ts";

export const nodePorts = { prometheus: 30090, alertmanager: 30903, grafana: 30300 };

const testValues = {
  fullnameOverride: "stack",
  grafana: { service: { type: "NodePort", nodePort: nodePorts.grafana } },
  alertmanager: { service: { type: "NodePort", nodePort: nodePorts.alertmanager } },
  prometheus: {
    service: { type: "NodePort", nodePort: nodePorts.prometheus },
    prometheusSpec: { scrapeInterval: "10s", evaluationInterval: "10s", paused: true },
  },
};

interface PrometheusRule {
  spec: { groups: { name: string; interval?: string; rules: { for?: string }[] }[] };
}

/** All pods but node-exporter's run on n1. testdata/README.md describes `directory`. */
export async function installStack(lab: TestLab, directory: string): Promise<void> {
  const { kubectl } = lab;
  const nodes = (await kubectl.ok(["get", "nodes", "-o", "jsonpath={.items[*].metadata.name}"])).split(" ");
  const imports = globSync(join(directory, "images/*.tar")).flatMap((image) =>
    (basename(image) === "node-exporter.tar" ? nodes : ["n1"]).map((node) =>
      lab.do("exec", node, "--", launcher, "images", "import", "--local", image),
    ),
  );
  await Promise.all(imports);
  await kubectl.ok(["cordon", ...nodes]);
  await kubectl.ok(["uncordon", "n1"]);
  const values = [
    join(root, "docs/kube-prometheus-stack.yaml"),
    ...globSync(join(directory, "values.yaml")),
    "-",
  ];
  const flags = ["--namespace=monitoring", "--create-namespace", ...values.map((file) => `--values=${file}`)];
  await must(
    cliTools.path("helm"),
    ["install", "stack", join(directory, "kube-prometheus-stack"), ...flags],
    {
      env: { KUBECONFIG: lab.kubeconfig },
      input: JSON.stringify(testValues),
    },
  );
  await shortenRules(lab);
  const inNamespace = (...args: string[]) => kubectl.ok(["--namespace=monitoring", ...args]);
  await inNamespace(
    "patch",
    "prometheus/stack-prometheus",
    "--type=merge",
    '--patch={"spec":{"paused":false}}',
  );
  await inNamespace(
    "wait",
    "--for=condition=Available",
    "--timeout=180s",
    "--all",
    "deployment,alertmanager,prometheus",
  );
  await kubectl.ok(["uncordon", ...nodes]);
}

/** Trivet's alerts still wait longer than fencing takes to stop a pod. */
async function shortenRules({ kubectl }: TestLab): Promise<void> {
  const list = await kubectl.json<{ items: PrometheusRule[] }>([
    "get",
    "prometheusrules",
    "--all-namespaces",
  ]);
  for (const group of list.items.flatMap(({ spec }) => spec.groups)) {
    delete group.interval;
    if (group.name.startsWith("trivet.")) for (const rule of group.rules) rule.for &&= "30s";
  }
  await kubectl.ok(["replace", "-f", "-"], JSON.stringify(list));
}
