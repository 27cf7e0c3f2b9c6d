/**
 * Checks that Trivet exports the metrics that the rules, alerts and dashboards of kubernetes-mixin, CoreDNS and etcd
 * use, with the labels that they select or group by. docs/reference/monitoring.md explains the omissions.
 */
import assert from "node:assert/strict";
import { demoImage } from "#ops/setup/demo.ts";
import { readText } from "../../scripts/docs/repository.ts";
import { waitFor } from "./harness.ts";
import type { Kubectl } from "./harness.ts";

const processMetrics = ["process_resident_memory_bytes", "process_cpu_seconds_total"];
const clientMetrics = [
  ...processMetrics,
  "kubernetes_build_info git_version",
  'rest_client_requests_total code="200"',
  'rest_client_request_duration_seconds_bucket verb="GET" le',
];
const containerLabels = "namespace pod container image";

/** Expected series by endpoint. Each is a metric name followed by labels; a label without a value matches any value. */
const expectedSeries: Readonly<Record<string, readonly string[]>> = {
  "/metrics": [
    ...processMetrics,
    "kubernetes_build_info git_version",
    'apiserver_request_total code verb="LIST" resource',
    ...["1", "5", "30", "+Inf"].map(
      (bound) => `apiserver_request_sli_duration_seconds_bucket le="${bound}" scope`,
    ),
    'apiserver_request_sli_duration_seconds_count verb="POST" resource scope',
    "apiserver_client_certificate_expiration_seconds_bucket le",
    "etcd_server_has_leader",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "etcd_server_proposals_committed_total",
    "etcd_server_proposals_applied_total",
    "etcd_disk_wal_fsync_duration_seconds_bucket le",
    "etcd_disk_backend_commit_duration_seconds_bucket le",
    "etcd_mvcc_db_total_size_in_bytes",
  ],
  "/metrics/controllers": [
    ...clientMetrics,
    'rest_client_request_duration_seconds_bucket verb="POST"',
    'workqueue_adds_total name="deployment-controller"',
    "workqueue_depth name",
    "workqueue_queue_duration_seconds_bucket name le",
  ],
  "/metrics/scheduler": [
    ...processMetrics,
    'rest_client_requests_total code="201"',
    'rest_client_request_duration_seconds_bucket verb="POST" le',
    "scheduler_scheduling_algorithm_duration_seconds_bucket le",
    'scheduler_scheduling_attempt_duration_seconds_bucket result="scheduled" le',
    "scheduler_pod_scheduling_sli_duration_seconds_bucket attempts le",
    'scheduler_pending_pods queue="unschedulable"',
  ],
  "NODE/metrics": [
    ...clientMetrics,
    "kubelet_node_name node",
    "kubelet_node_config_error",
    "kubelet_running_pods",
    "kubelet_running_containers",
    'kubelet_runtime_operations_total operation_type="run_podsandbox"',
    "kubelet_runtime_operations_errors_total operation_type",
    "kubelet_runtime_operations_duration_seconds_bucket operation_type le",
    "kubelet_pod_start_duration_seconds_bucket le",
    "kubelet_pod_worker_duration_seconds_bucket le",
    'kubelet_cgroup_manager_duration_seconds_bucket operation_type="create" le',
    "kubelet_pleg_relist_duration_seconds_bucket le",
    "kubelet_pleg_relist_interval_seconds_bucket le",
    "kubelet_certificate_manager_client_ttl_seconds",
    "kubelet_certificate_manager_server_ttl_seconds",
    "kubelet_certificate_manager_client_expiration_renew_errors",
    "kubelet_server_expiration_renew_errors",
    "storage_operation_duration_seconds_bucket operation_name volume_plugin le",
    "storage_operation_errors_total operation_name volume_plugin",
    'volume_manager_total_volumes state="actual_state_of_world"',
    'volume_manager_total_volumes state="desired_state_of_world"',
    ...["available_bytes", "capacity_bytes", "used_bytes", "inodes", "inodes_free", "inodes_used"].map(
      (name) => `kubelet_volume_stats_${name} namespace="default" persistentvolumeclaim="watched"`,
    ),
  ],
  "NODE/metrics/cadvisor": [
    ...["usage_seconds", "cfs_periods", "cfs_throttled_periods"].map(
      (name) => `container_cpu_${name}_total ${containerLabels}`,
    ),
    ...["working_set_bytes", "rss", "cache", "swap"].map(
      (name) => `container_memory_${name} ${containerLabels}`,
    ),
    `container_oom_events_total ${containerLabels}`,
    ...["receive", "transmit"].flatMap((direction) =>
      ["bytes", "packets", "packets_dropped"].map(
        (name) => `container_network_${direction}_${name}_total namespace pod`,
      ),
    ),
  ],
  "NODE/metrics/slis": ['kubernetes_healthcheck name="syncloop" type="healthz"'],
  "NODE/metrics/proxy": [
    ...clientMetrics,
    "kubeproxy_sync_proxy_rules_duration_seconds_bucket le",
    "kubeproxy_network_programming_duration_seconds_bucket le",
  ],
  "NODE/metrics/dns": [
    ...processMetrics,
    'coredns_dns_requests_total proto="udp" type="A" server zone',
    "coredns_dns_do_requests_total server zone",
    'coredns_dns_responses_total rcode="NOERROR"',
    "coredns_dns_request_duration_seconds_bucket server zone le",
    "coredns_dns_request_size_bytes_bucket proto le",
    "coredns_dns_response_size_bytes_bucket proto le",
    "coredns_cache_entries type",
    "coredns_cache_misses_total",
  ],
};

/** Runs a workload, and waits until every endpoint has its expected series. */
export async function checkMonitoring(kubectl: Kubectl, directory: string): Promise<void> {
  const node = await kubectl.ok(["get", "nodes", "-o", "jsonpath={.items[0].metadata.name}"]);
  await kubectl.api.apply(...workload(directory));
  let missing: string[] = [];
  const isComplete = async (): Promise<boolean> => {
    const pages = Object.entries(expectedSeries).map(async ([path, series]) => {
      const page = await kubectl.api.text(path.replace("NODE", `/api/v1/nodes/${node}/proxy`));
      const lines = page.split("\n");
      const types = lines.filter((line) => line.startsWith("# TYPE"));
      assert.equal(new Set(types).size, types.length, `${path} has a duplicate metric`);
      return series.filter((each) => !lines.some(matchesSeries(each))).map((each) => `${path}: ${each}`);
    });
    missing = (await Promise.all(pages)).flat();
    return missing.length === 0;
  };
  await kubectl.api.waitForReadyPod("watched");
  await kubectl.ok(["exec", "watched", "--", "nslookup", "kubernetes.default.svc.cluster.local"]);
  await waitFor("all metrics", isComplete).catch((cause: unknown) => {
    throw new Error(`missing:\n${missing.join("\n")}`, { cause });
  });
  await checkMetricsReference(kubectl, node);
  const refused = await kubectl.run(["get", "--raw", "/metrics/scheduler", "--as=nobody"]);
  assert.match(refused.stderr, /Forbidden/);
  await kubectl.ok(["delete", "pod,service,pvc,pv", "watched"]);
}

/** The reference is generated without running a node, so this catches a definition that its generator overlooks. */
async function checkMetricsReference(kubectl: Kubectl, node: string): Promise<void> {
  const reference = readText("docs/reference/metrics.md");
  for (const path of [
    ...Object.keys(expectedSeries),
    "/metrics/slis",
    "NODE/metrics/resource",
    "NODE/metrics/probes",
  ]) {
    const page = await kubectl.api.text(path.replace("NODE", `/api/v1/nodes/${node}/proxy`));
    for (const [, name, type] of page.matchAll(/^# TYPE (\S+) (\S+)$/gm))
      assert.ok(
        reference.includes(`| \`${name}\` | ${type} |`),
        `the metrics reference lacks the ${type} ${name}`,
      );
  }
}

function matchesSeries(series: string): (line: string) => boolean {
  const [name, ...labels] = series.split(" ");
  return (line) => {
    const [found, ...pairs] = line.split(/[{,} ]/);
    const has = (label: string) =>
      pairs.some((pair) => pair === label || (pair.startsWith(`${label}="`) && !pair.endsWith('=""')));
    return found === name && labels.every(has);
  };
}

/** Returns the pod "watched", with a PVC and a Service. */
export function workload(path: string): object[] {
  const labels = { app: "watched" };
  const object = (kind: string, spec: object) => ({
    apiVersion: "v1",
    kind,
    metadata: { name: "watched", labels },
    spec,
  });
  const volume = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
  const size = { storage: "1Mi" };
  return [
    object("PersistentVolume", { ...volume, capacity: size, hostPath: { path } }),
    object("PersistentVolumeClaim", { ...volume, resources: { requests: size }, volumeName: "watched" }),
    object("Service", { selector: labels, ports: [{ port: 80 }] }),
    object("Pod", {
      terminationGracePeriodSeconds: 1,
      containers: [{ name: "main", image: demoImage, volumeMounts: [{ name: "data", mountPath: "/data" }] }],
      volumes: [{ name: "data", persistentVolumeClaim: { claimName: "watched" } }],
    }),
  ];
}
