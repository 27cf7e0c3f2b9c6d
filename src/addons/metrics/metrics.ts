/** Defines the `metrics` add-on, which serves metrics.k8s.io for `kubectl top` and autoscaling. */
import type { AddonServer } from "#addons/manager/addon.ts";

/** The versions differ only in their name. The autoscaler and kubectl before 1.37 use v1beta1. */
const versions = ["v1beta1", "v1"];

export const metricsAddon: AddonServer = {
  objects: [
    ...versions.map((version) => ({
      apiVersion: "apiregistration.k8s.io/v1",
      kind: "APIService",
      metadata: { name: `${version}.metrics.k8s.io` },
      spec: { group: "metrics.k8s.io", version, groupPriorityMinimum: 100, versionPriority: 100 },
      status: {
        conditions: [
          {
            type: "Available",
            status: "True",
            reason: "Local",
            message: "Local APIServices are always available",
          },
        ],
      },
    })),
    {
      apiVersion: "rbac.authorization.k8s.io/v1",
      kind: "ClusterRole",
      metadata: {
        name: "system:aggregated-metrics-reader",
        labels: {
          "rbac.authorization.k8s.io/aggregate-to-view": "true",
          "rbac.authorization.k8s.io/aggregate-to-edit": "true",
          "rbac.authorization.k8s.io/aggregate-to-admin": "true",
        },
      },
      rules: [
        { apiGroups: ["metrics.k8s.io"], resources: ["pods", "nodes"], verbs: ["get", "list", "watch"] },
      ],
    },
  ],
  async start(context) {
    const [{ Scraper }, nodes, pods] = await Promise.all([
      import("./scraper.ts"),
      import("#kube/kinds/metrics/node-metrics.ts"),
      import("#kube/kinds/metrics/pod-metrics.ts"),
    ]);
    const scraper = new Scraper(context);
    const remove = context.addResources(
      versions.flatMap((version) => [
        {
          kind: { ...nodes.nodeMetrics, version },
          schema: nodes.nodeMetricsSchema,
          list: () => scraper.nodeMetrics(),
        },
        {
          kind: { ...pods.podMetrics, version },
          schema: pods.podMetricsSchema,
          list: (each: string) => scraper.podMetrics(each),
        },
      ]),
    );
    return {
      async close() {
        remove();
        await scraper.close();
      },
    };
  },
};
