/** Runs kube-prometheus-stack on clusters of each shape, and checks its alerts under faults, and its dashboards. */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { after, before, suite, test } from "node:test";
import type { TestContext } from "node:test";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { datastoreIdPath } from "#kube/kinds/storage/replicated-volume.ts";
import { openRequest, send } from "#lib/http/request.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { replicatedVolumeCrd } from "#storage/replication/plan/crd.ts";
import { cliTools } from "../../../scripts/test-programs/clients.ts";
import { launcher, must, skipUnlessSlow, waitFor } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { emptyPanels, panelsOf } from "./panels.ts";
import type { Dashboard } from "./panels.ts";
import { Prometheus } from "./prometheus.ts";
import type { Labels } from "./prometheus.ts";
import { installStack, nodePorts } from "./stack.ts";

const directory = process.env["TRIVET_MONITORING_STACK"] ?? "";
const skip =
  skipUnlessSlow || (!cliTools.isInstalled && needs.condaForge) || (!directory && needs.monitoringStack);

const shapes = {
  "one node": { servers: 1, workers: 0, witnesses: 0 },
  "three nodes": { servers: 3, workers: 0, witnesses: 0 },
  "two nodes, a worker and a witness": { servers: 2, workers: 1, witnesses: 1 },
};

/** The first two are not faults. The others describe the clock and the load of the machine that runs the lab. */
const ignoredAlerts =
  "Watchdog|InfoInhibitor|Node(Clock.*|CPUHighUsage|SystemSaturation|DiskIOSaturation|MemoryMajorPagesFaults)";
/** The test host has its own /usr/local/lib, and shares it with the lab's nodes. */
const slowDiskLibrary = "/usr/local/lib/slow-disk.so";
const backupDirectory = "/var/lib/cluster-backups";

let lab: TestLab;
let prometheus: Prometheus;
const on = (node: string, ...command: string[]) => lab.do("exec", node, "--", ...command);

for (const [shape, { servers, workers, witnesses }] of Object.entries(shapes))
  suite(`kube-prometheus-stack on ${shape}`, { skip }, () => {
    const lastVoter = `n${servers + workers + witnesses}`;

    before(async () => {
      await must("gcc", ["-shared", "-fPIC", "-o", slowDiskLibrary, `${import.meta.dirname}/slow-disk.c`]);
      process.env["LD_PRELOAD"] = slowDiskLibrary;
      lab = await TestLab.up(servers, workers, witnesses);
      delete process.env["LD_PRELOAD"];
      prometheus = new Prometheus(`${lab.node("n1").address}:${nodePorts.prometheus}`);
      await installStack(lab, resolve(directory));
      await on("n1", launcher, "backups", "schedule", "1d", "--to", backupDirectory);
      if (servers > 1) await on("n1", launcher, "enable", "fencing");
      await waitFor("one target for each component of each node", () => checkTargets(servers, workers));
      await useCluster();
    });
    after(() => TestLab.down());

    test("at most 5% of the panels are empty", checkPanels);

    test("a healthy cluster has no firing or pending alert", async () => {
      assert.deepEqual(await prometheus.query(`ALERTS{alertname!~"${ignoredAlerts}"}`), []);
      assert.deepEqual(await prometheus.ruleErrors(), []);
    });

    test("node-exporter can read every file system that it reports", async () => {
      assert.ok(await prometheus.hasPoints("node_filesystem_size_bytes"));
      assert.deepEqual(await prometheus.query("node_filesystem_device_error == 1"), []);
    });

    test("no component's metric is in two jobs", async () => {
      const series = '{__name__=~"(apiserver|coredns|etcd|kubelet|kubeproxy|scheduler|trivet)_.*"}';
      assert.deepEqual(
        await prometheus.query(`count by (__name__) (count by (__name__, job) (${series})) > 1`),
        [],
      );
    });

    test("a slow disk, a failed backup and a degraded volume each fire one alert", async () => {
      await createVolumeWithOneCopy();
      await on("n1", "mount", "--bind", "--read-only", backupDirectory, backupDirectory);
      assert.equal((await lab.exec("n1", "backups", "now")).code, 1);
      await on(lastVoter, "touch", "/run/slow-disk");
      await waitForAlerts(
        "TrivetBackupFailing",
        `TrivetDiskSlow ${lastVoter}`,
        "TrivetVolumeDegraded shop data",
      );
      await on(lastVoter, "rm", "/run/slow-disk");
      await on("n1", "umount", backupDirectory);
      await on("n1", launcher, "backups", "now");
      await lab.kubectl.ok(["delete", "replicatedvolumes", "--all"]);
      await waitForAlerts();
    });

    if (servers > 1)
      test("a lost voter and a lost quorum each fire one alert, and scrapes stay authenticated", async () => {
        const tokenOf = async (account: string) =>
          (await lab.kubectl.ok(["create", "token", "--namespace=monitoring", account])).trim();
        // These tokens are first used without a quorum, so no cache has them.
        const tokens = [await tokenOf("stack-prometheus"), await tokenOf("default"), "invalid"];
        await lab.do("kill", lastVoter, "--power");
        await waitForAlerts(`TrivetMemberDown ${lastVoter}`);
        await lab.do("kill", "n2", "--power");
        await waitForAlerts("TrivetQuorumLost");
        assert.deepEqual(await prometheus.query(`up{instance=~"${lab.node("n1").address}:.*"} == 0`), []);
        for (const port of [16443, 10250])
          assert.deepEqual(
            await Promise.all(tokens.map((token) => scrapeStatus(port, token))),
            [200, 403, 401],
          );
      });
  });

async function checkTargets(servers: number, workers: number): Promise<true> {
  const up = await prometheus.query('up{metrics_path=~"|/metrics"} == 1');
  const count = (name: string) => up.filter(({ job }) => job === name).length;
  for (const job of ["apiserver", "kube-controller-manager", "kube-scheduler"])
    assert.equal(count(job), servers, job);
  for (const job of ["kubelet", "kube-proxy", "coredns", "node-exporter"])
    assert.equal(count(job), servers + workers, job);
  return true;
}

/** Opens Grafana and starts a pod, twice, because a rate needs a counter that changes between scrapes. */
async function useCluster(): Promise<void> {
  await lab.kubectl.ok(["apply", "-f", `${import.meta.dirname}/workload.yaml`]);
  for (const replicas of [1, 2]) {
    await (await fetch(`http://${lab.node("n1").address}:${nodePorts.grafana}/login`)).text();
    await lab.kubectl.ok(["scale", "deployment/app", `--replicas=${replicas}`]);
    await waitFor("20 seconds of each pod's metrics", () =>
      prometheus.hasPoints(`count(container_memory_rss{namespace="default"} offset 20s) == ${replicas}`),
    );
  }
}

async function checkPanels(t: TestContext): Promise<void> {
  const flags = ["--namespace=monitoring", "--selector=grafana_dashboard=1"];
  const { items } = await lab.kubectl.json<{ items: { data: Labels }[] }>(["get", "configmaps", ...flags]);
  const dashboards = items
    .flatMap(({ data }) => Object.values(data))
    .map((json) => JSON.parse(json) as Dashboard);
  const total = dashboards.flatMap(panelsOf).length;
  const empty = (await Promise.all(dashboards.map((each) => emptyPanels(prometheus, each)))).flat();
  const report = `${empty.length} of ${total} panels in ${dashboards.length} dashboards are empty:\n${empty.join("\n")}`;
  t.diagnostic(report);
  assert.ok(empty.length <= 0.05 * total, report);
  assert.deepEqual(
    empty.filter((title) => title.startsWith("Trivet")),
    [],
  );
}

/** Waits until Alertmanager has exactly these alerts of Trivet's. Each is a name, followed by its subject. */
async function waitForAlerts(...expected: string[]): Promise<void> {
  await waitFor("the alerts", async () => {
    const response = await fetch(`http://${lab.node("n1").address}:${nodePorts.alertmanager}/api/v2/alerts`);
    const alerts = ((await response.json()) as { labels: Labels }[]).map(({ labels }) =>
      ["alertname", "member", "namespace", "persistentvolumeclaim"]
        .flatMap((name) => labels[name] ?? [])
        .join(" "),
    );
    assert.deepEqual(alerts.filter((alert) => alert.startsWith("Trivet")).toSorted(), expected);
    return true;
  });
}

/** A lab has no DRBD, so this only records a first copy. The controller then finds no node for the second one. */
async function createVolumeWithOneCopy(): Promise<void> {
  const { kubectl } = lab;
  await kubectl.api.apply(replicatedVolumeCrd());
  await kubectl.api.waitForCondition(
    customResourceDefinitions,
    "replicatedvolumes.storage.trivet.dev",
    "Established",
  );
  await kubectl.api.apply({
    apiVersion: "storage.trivet.dev/v1",
    kind: "ReplicatedVolume",
    metadata: { name: "data" },
    spec: { claim: "shop/data", storageClassName: "replicated", origin: "n1" },
  });
  const { id: datastoreId } = JSON.parse(await kubectl.api.text(datastoreIdPath)) as {
    id: string;
  };
  const copySet = { datastoreId, epoch: 1, primary: "n1", current: ["n1"], nodes: ["n1"] };
  const copies = [{ node: "n1", state: "Primary", epoch: 1 }];
  const patch = JSON.stringify({ status: { ...copySet, copies, phase: "Creating" } });
  await kubectl.ok(["patch", "replicatedvolume/data", "--subresource=status", "--type=merge", "-p", patch]);
}

async function scrapeStatus(port: number, token: string): Promise<number> {
  const { ca } = readKubeconfig(lab.kubeconfig).transport;
  const headers = { authorization: `Bearer ${token}` };
  const request = openRequest({
    host: lab.node("n1").address,
    port,
    path: "/metrics",
    ca: String(ca),
    headers,
  });
  return (await send(request, { timeoutMs: 10_000, maxBytes: 64 << 20 })).status;
}
