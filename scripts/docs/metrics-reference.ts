/** Generates the metrics reference, with one section for each component. */
import assert from "node:assert/strict";
import { code, generatedPage, prose, table } from "./markdown.ts";
import type { Metric } from "./metric-definitions.ts";

const controlPlane = (path: string): string =>
  `Control-plane nodes serve these at ${code(path)} on the API server's port.`;
const kubelet = (path: string): string => `Nodes serve these at ${code(path)} on the kubelet's port.`;

/** A metric is listed in the first section whose pattern matches its name. */
const sections: readonly [heading: string, names: RegExp, introduction: string][] = [
  ["API server", /^(apiserver|aggregator)_/, controlPlane("/metrics")],
  ["Datastore", /^(etcd|trivet_replica)_/, controlPlane("/metrics")],
  ["Backups and ingress certificates", /^trivet_(backup|ingress)_/, controlPlane("/metrics")],
  [
    "Controllers",
    /^workqueue_/,
    `${controlPlane("/metrics/controllers")}\nThe queue of the CRD controller is at ${code("/metrics")}.`,
  ],
  [
    "Replicated volumes",
    /^trivet_replicated_/,
    "The leader serves these at `/metrics/controllers` on the API server's port.",
  ],
  ["Scheduler", /^scheduler_/, controlPlane("/metrics/scheduler")],
  ["Kubelet", /^(kubelet|volume_manager|storage|csi)_/, kubelet("/metrics")],
  [
    "Resource usage",
    /^(node|pod|resource|container_swap)_/,
    `${kubelet("/metrics/resource")}\nThat endpoint also has each container's CPU time, working set and start time.`,
  ],
  ["Containers", /^(container|machine)_/, kubelet("/metrics/cadvisor")],
  ["Probes", /^prober_/, kubelet("/metrics/probes")],
  ["Service proxy", /^kubeproxy_/, kubelet("/metrics/proxy")],
  ["DNS", /^coredns_/, kubelet("/metrics/dns")],
  ["Health checks", /^kubernetes_healthcheck/, "Both ports serve this at `/metrics/slis`."],
  [
    "Shared metrics",
    /^(process|nodejs|rest_client|kubernetes|leader_election)_/,
    "Several endpoints serve these. A node is one process, so do not sum `process_*` across its endpoints.",
  ],
];

export function metricsReference(metrics: readonly Metric[]): string {
  const unique = [...new Map(metrics.map((each) => [each.name, each])).values()];
  const bySection = Map.groupBy(
    unique.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
    ({ name }) =>
      sections.find(([, names]) => names.test(name))?.[0] ?? assert.fail(`metric ${name} matches no section`),
  );
  return generatedPage("Metrics", [
    "This page lists every Prometheus metric. [Monitoring](../operate/monitoring.md) explains how to scrape them. Many\n" +
      "metrics appear only after their first event, or only while their feature is enabled.",
    ...sections.flatMap(([heading, , introduction]) => [
      `## ${heading}`,
      introduction,
      table(
        ["Metric", "Type", "Description"],
        (bySection.get(heading) ?? []).map(({ name, type, help }) => [code(name), type, prose(help)]),
      ),
    ]),
  ]);
}
