/**
 * Tests the dashboard's graphs with a real Prometheus that scrapes the node as described in docs/operate/monitoring.md.
 * `alice` is an administrator's browser session, and `fixture.shop` runs kubectl in the sample application's namespace.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { clients } from "../../scripts/test-programs/clients.ts";
import { startProgram } from "../../scripts/test-programs/conda.ts";
import { skipUnlessSlow, waitFor } from "../harness/harness.ts";
import type { DashboardFixture } from "./fixture.ts";
import { deployment, object, podSpec, tokenOf } from "./shop.ts";

export function prometheusCases(fixture: DashboardFixture): void {
  const skip = skipUnlessSlow || (!clients.isInstalled && needs.condaForge);

  test("a real Prometheus provides every graph for longer time ranges", { skip }, async (t) => {
    const { alice, kubectl, server } = fixture;
    const directory = mkdtempSync(join(tmpdir(), "trivet-prometheus-"));
    const [config, ca] = [join(directory, "config.json"), join(directory, "ca.crt")];
    const access = {
      scheme: "https",
      tls_config: { ca_file: ca },
      authorization: { credentials: await tokenOf(kubectl, "alice") },
    };
    const nodes = [{ role: "node", kubeconfig_file: kubectl.kubeconfig }];
    const jobs = [
      { ...access, job_name: "cadvisor", kubernetes_sd_configs: nodes, metrics_path: "/metrics/cadvisor" },
      { ...access, job_name: "kube-apiserver", static_configs: [{ targets: [new URL(server).host] }] },
    ];
    writeFileSync(ca, String(readKubeconfig(kubectl.kubeconfig).transport.ca));
    writeFileSync(config, JSON.stringify({ global: { scrape_interval: "5s" }, scrape_configs: jobs }));
    const flags = { "config.file": config, "storage.tsdb.path": directory, "web.listen-address": ":9090" };
    const prometheus = startProgram(clients.path("prometheus"), directory, flags);
    t.after(async () => {
      await prometheus.close();
      rmSync(directory, { recursive: true });
    });
    // Prometheus runs on the host, so a hostNetwork pod provides the endpoint of its Service.
    const metadata = { name: "real", namespace: "shop", labels: { "app.kubernetes.io/name": "prometheus" } };
    await kubectl.api.apply(
      deployment("prometheus", 1, { ...podSpec("sleep 3600"), hostNetwork: true }),
      object("v1", "Service", "real", {
        metadata,
        spec: { selector: { app: "prometheus" }, ports: [{ port: 9090 }] },
      }),
    );
    await fixture.shop("rollout status deployment/prometheus");
    await waitFor("Prometheus behind its Service", () =>
      fixture.shop("get --raw /api/v1/namespaces/shop/services/real:9090/proxy/api/v1/query?query=1"),
    );

    for (const [route, charts] of [
      ["metrics", ["CPU", "Memory", "Network received", "Network sent", "API requests", "API latency"]],
      [`object/pods/shop/${fixture.webPod}/metrics`, ["CPU", "Memory", "Network"]],
    ] as const) {
      await alice.go(route);
      const response = alice.page.waitForResponse(/real:9090\/proxy\/api\/v1\/query_range/);
      await alice.page.getByLabel("Time range").selectOption("6");
      await response;
      for (const title of charts) await alice.seesChart(new RegExp(`^${title}\\. .+: current `));
    }
    await fixture.shop("delete deployment/prometheus service/real");
  });
}
