import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { Leadership } from "#lib/backend/backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { disabledLoops } from "#kube/contracts/controller-selection.ts";
import { deviceTaintRules } from "#kube/kinds/resources.ts";
import { controllersFor } from "./control-loops.ts";
import { startManager } from "./manager.ts";
import type { Manager, ManagerOptions } from "./manager.ts";

interface Fixture {
  api: TestApi;
  manager: Manager;
  lead(leadership: Leadership): void;
}

function start(t: TestContext, controllers?: string): Fixture {
  const api = new TestApi();
  let callback: ((leadership: Leadership) => void) | undefined;
  const manager = startManager({
    client: api.client,
    onLeadership(each) {
      callback = each;
      each({ leading: false, term: 1 });
      return () => {
        callback = undefined;
      };
    },
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    nodeName: "node-a",
    controllers,
    clusterCidr: "10.42.0.0/16",
    serviceCidr: "10.43.0.0/16",
    trust: { rootCa: () => "CA" },
  });
  t.after(() => manager.close());
  const lead = (leadership: Leadership): void => {
    api.backend.term = leadership.term;
    callback?.(leadership);
  };
  return { api, manager, lead };
}

function putNamespace(api: TestApi, name: string): void {
  api.put("namespaces", { metadata: { name }, spec: {}, status: { phase: "Active" } });
}

test("controllers run only while this node is the leader", async (t) => {
  const { api, manager, lead } = start(t);
  putNamespace(api, "a");
  assert.equal(manager.leading, false);
  assert.deepEqual(api.requests, []);
  lead({ leading: true, term: 2 });
  await until(() => api.get("serviceaccounts", "a/default") !== undefined, "the service account");
  lead({ leading: false, term: 3 });
  assert.equal(manager.leading, false);
  await until(() => api.watchCount === 0, "the watches to close");
  putNamespace(api, "b");
  lead({ leading: true, term: 4 });
  await until(() => api.get("serviceaccounts", "b/default") !== undefined, "the service account");
  await manager.close();
  await until(() => api.watchCount === 0, "the watches to close");
});

test("a DeviceTaintRule evicts a pod, and gets its condition next to those of others", async (t) => {
  const { api, lead } = start(t, "device-taint-eviction-controller");
  const metadata = { name: "p", namespace: "default" };
  const spec = {
    nodeName: "a",
    terminationGracePeriodSeconds: 30,
    resourceClaims: [{ name: "d", resourceClaimName: "p" }],
    containers: [{ name: "c", image: "i" }],
  };
  api.put("pods", { apiVersion: "v1", kind: "Pod", metadata, spec, status: { phase: "Running" } });
  const results = [{ request: "r", driver: "gpu.io", pool: "a", device: "d" }];
  const status = {
    allocation: { devices: { results } },
    reservedFor: [{ resource: "pods", name: "p", uid: "p" }],
  };
  api.put("resourceclaims", { metadata, spec: { devices: {} }, status });
  const rule = await api.client.create(deviceTaintRules, {
    metadata: { name: "bad" },
    spec: { deviceSelector: { driver: "gpu.io" }, taint: { key: "bad", effect: "NoExecute" } },
  });
  const conditions = [
    {
      type: "Testing",
      status: "True",
      reason: "Test",
      message: "",
      lastTransitionTime: "2020-01-01T00:00:00Z",
    },
  ];
  await api.client.update(deviceTaintRules, { ...rule, status: { conditions } }, { subresource: "status" });
  lead({ leading: true, term: 2 });
  await until(() => api.get("pods", "default/p")?.metadata.deletionTimestamp, "the eviction");
  const reported = await until(async () => {
    const current = await api.client.get(deviceTaintRules, undefined, "bad");
    return current.status.conditions?.some(({ type }) => type === "EvictionInProgress") === true && current;
  }, "the condition");
  assert.deepEqual(reported.status.conditions?.map(({ type }) => type).sort(), [
    "EvictionInProgress",
    "Testing",
  ]);
  assert.ok(
    reported.metadata.managedFields?.some(({ manager }) => manager === "device-taint-eviction-controller"),
  );
});

test("only the selected controllers run, and the cluster setting changes them within a term", async (t) => {
  const { api, lead } = start(t, "root-ca-cert-publisher");
  putNamespace(api, "kube-system");
  api.put("pods", {
    metadata: { name: "p", namespace: "kube-system" },
    spec: { schedulerName: "default-scheduler", containers: [{ name: "c", image: "i" }] },
    status: { phase: "Pending" },
  });
  const exists = (plural: string, name: string) => api.get(plural, `kube-system/${name}`) !== undefined;
  const others = () => [
    exists("serviceaccounts", "default"),
    exists("leases", "kube-scheduler"),
    JSON.stringify(api.get("pods", "kube-system/p")).includes("Unschedulable"),
  ];
  lead({ leading: true, term: 2 });
  await until(
    () => exists("configmaps", "kube-root-ca.crt") && exists("leases", "kube-controller-manager"),
    "the selected controller and Trivet's own",
  );
  assert.deepEqual(others(), [false, false, false]);
  api.put("configmaps", {
    metadata: { name: "trivet-settings", namespace: "kube-system" },
    data: { controllers: "*" },
  });
  await until(() => others().every(Boolean), "the other controllers");
});

test("the leader runs a storage version migration, and releases a CRD whose migration is gone", async (t) => {
  const { api, lead } = start(t, "storage-version-migrator-controller");
  const spec = { resource: { group: "", resource: "namespaces" } };
  api.put("storageversionmigrations", { metadata: { name: "a" }, spec });
  api.put("customresourcedefinitions", {
    metadata: { name: "widgets.example.com", generation: 1 },
    spec: {
      group: "example.com",
      scope: "Cluster",
      names: { plural: "widgets", kind: "Widget" },
      versions: [],
    },
    status: { conditions: [{ type: "StorageMigrating", status: "True" }] },
  });
  lead({ leading: true, term: 2 });
  const has = (plural: string, name: string, text: RegExp) =>
    text.test(JSON.stringify(api.get(plural, name)));
  await until(() => has("storageversionmigrations", "a", /MigrationCompleted.*Succeeded/), "the migration");
  await until(() => has("customresourcedefinitions", "widgets.example.com", /MigrationStopped/), "the CRD");
});

test("every switch stops a loop that exists", () => {
  const options = { clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16", certificates: {}, trust: {} };
  const loops = controllersFor(options as ManagerOptions, 1).map(({ name }) => name);
  assert.deepEqual(
    disabledLoops("-job").filter((name) => !loops.includes(name)),
    ["scheduler"],
  );
});

test("every write carries the term as a fencing token", async (t) => {
  const { api, manager, lead } = start(t);
  const fences = new Set<string | undefined>();
  api.fault = (request) => {
    if (request.method !== "GET" && !request.path.endsWith("/events"))
      fences.add(request.headers["trivet-fence-term"]);
    return undefined;
  };
  putNamespace(api, "a");
  lead({ leading: true, term: 7 });
  await until(() => api.get("serviceaccounts", "a/default") !== undefined, "the service account");
  await manager.close();
  assert.deepEqual([...fences], ["7"]);
});

test("server-side apply and the scheduler set a field manager, and other writes use the client's default", async (t) => {
  const { api, manager, lead } = start(t);
  const rolePath = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
  const role = { apiVersion: "rbac.authorization.k8s.io/v1", kind: "ClusterRole" };
  const aggregationRule = { clusterRoleSelectors: [{ matchLabels: { sum: "yes" } }] };
  api.put("clusterroles", { ...role, metadata: { name: "part", labels: { sum: "yes" } }, rules: [{}] });
  api.put("clusterroles", { ...role, metadata: { name: "sum" }, aggregationRule });
  putNamespace(api, "a");
  api.put("pods", {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "p", uid: "p", namespace: "a" },
    spec: { containers: [] },
    status: {},
  });
  lead({ leading: true, term: 1 });
  const managerOf = (request: string): Promise<string> =>
    until(() => {
      const url = api.requests.find((each) => each.startsWith(request));
      return url === undefined ? undefined : (/fieldManager=([^&]*)/.exec(url)?.[1] ?? "the client");
    }, request);
  assert.equal(await managerOf(`PATCH ${rolePath}/sum`), "clusterrole-aggregation-controller");
  assert.equal(await managerOf("PATCH /api/v1/namespaces/a/pods/p/status"), "kube-scheduler");
  assert.equal(await managerOf("POST /api/v1/namespaces/a/serviceaccounts"), "the client");
  await manager.close();
});

test("an object on which a trigger fails stops no controller", async (t) => {
  const { api, lead } = start(t);
  putNamespace(api, "a");
  const spec = { nodeName: "a", containers: null };
  api.put("pods", { metadata: { name: "p", namespace: "a" }, spec, status: { phase: "Succeeded" } });
  lead({ leading: true, term: 1 });
  await until(() => api.get("serviceaccounts", "a/default") !== undefined, "the service account");
  await until(() => api.requests.some((each) => /^POST .*leases/.test(each)), "the last controller");
});

test("a rejected request is retried", async (t) => {
  const { api, manager, lead } = start(t);
  let failuresLeft = 3;
  api.fault = (request) =>
    request.method === "POST" && request.path.endsWith("/serviceaccounts") && failuresLeft-- > 0
      ? new StatusError("ServiceUnavailable", "not now")
      : undefined;
  putNamespace(api, "a");
  lead({ leading: true, term: 1 });
  await until(() => api.get("serviceaccounts", "a/default") !== undefined, "the service account");
  assert.ok(failuresLeft < 0);
  await manager.close();
});

test("a thousand crashing pods cause few status writes, and no pod creations or deletions", async (t) => {
  const count = 1000;
  const { api, manager, lead } = start(t);
  const writes: string[] = [];
  api.fault = (request) => {
    if (request.method !== "GET") writes.push(`${request.method} ${request.path}`);
    return undefined;
  };
  const controller = { apiVersion: "apps/v1", kind: "ReplicaSet", name: "web", uid: "web", controller: true };
  const putPod = (index: number, ready: boolean, restartCount: number): unknown =>
    api.put("pods", {
      apiVersion: "v1",
      kind: "Pod",
      metadata: {
        name: `web-${index}`,
        uid: `web-${index}`,
        namespace: "default",
        labels: { app: "web" },
        ownerReferences: [controller],
      },
      spec: { nodeName: "n", containers: [{ name: "c" }] },
      status: {
        phase: "Running",
        conditions: [{ type: "Ready", status: ready ? "True" : "False" }],
        containerStatuses: [{ name: "c", restartCount }],
      },
    });
  for (let index = 0; index < count; index++) putPod(index, true, 0);
  api.put("nodes", {
    apiVersion: "v1",
    kind: "Node",
    metadata: { name: "n", uid: "n" },
    spec: {},
    status: {},
  });
  api.put("replicasets", {
    apiVersion: "apps/v1",
    kind: "ReplicaSet",
    metadata: { name: "web", uid: "web", namespace: "default", generation: 1 },
    spec: {
      replicas: count,
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c" }] } },
    },
    status: { replicas: 0 },
  });
  const readyReplicas = (): unknown =>
    (api.get("replicasets", "default/web")?.["status"] as { readyReplicas?: number } | undefined)
      ?.readyReplicas;
  lead({ leading: true, term: 1 });
  await until(() => readyReplicas() === count, "all to be ready");
  writes.length = 0;
  for (let restarts = 1; restarts <= 3; restarts++) {
    for (let index = 0; index < count; index++) {
      putPod(index, false, restarts);
      if (index % 50 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
  }
  await until(() => readyReplicas() === undefined, "none to be ready");
  await manager.close();
  const replicaSetWrites = writes.filter((each) => each.includes("/replicasets/"));
  assert.ok(
    replicaSetWrites.length > 0 && replicaSetWrites.length < count / 4,
    `${replicaSetWrites.length} writes`,
  );
  assert.deepEqual(
    writes.filter((each) => /\/pods/.test(each)),
    [],
  );
});

test("deleting a pod that waits for its volume frees the node for the next pod", async (t) => {
  const { api, manager, lead } = start(t);
  const bound: string[] = [];
  const unschedulable: string[] = [];
  api.fault = ({ method, path }) => {
    const [, pod = "", subresource] = /\/pods\/(\w+)\/(\w+)$/.exec(path) ?? [];
    if (method === "POST" && subresource === "binding") bound.push(pod);
    if (method === "PATCH" && subresource === "status") unschedulable.push(pod);
    return undefined;
  };
  putPodThatWaitsForVolume(api);
  putObject(api, "pods", "default/next", { spec: { containers: wholeNode }, status: {} });
  lead({ leading: true, term: 1 });
  await until(() => unschedulable.includes("next"), "the next pod to be unschedulable");
  api.remove("pods", "default/first");
  await until(() => bound.includes("next"), "the next pod to be bound");
  await manager.close();
  assert.deepEqual(bound, ["next"]);
});

test("a deposed scheduler reports no failure for a pod that waits for its volume", async (t) => {
  const { api, lead } = start(t);
  putPodThatWaitsForVolume(api);
  const annotations = () => api.get("persistentvolumeclaims", "default/data")?.metadata.annotations;
  lead({ leading: true, term: 1 });
  await until(() => annotations()?.["volume.kubernetes.io/selected-node"], "the node to be selected");
  lead({ leading: false, term: 2 });
  await until(() => api.watchCount === 0, "the watches to close");
  lead({ leading: true, term: 3 });
  putNamespace(api, "a");
  await until(() => api.get("serviceaccounts", "a/default") !== undefined, "the next term to start");
  assert.deepEqual(
    api.requests.filter((each) => each.startsWith("POST /apis/events.k8s.io/")),
    [],
  );
});

test("a pod is not bound to a node that cannot reach the volume that was provisioned for it", async (t) => {
  const { api, lead } = start(t);
  putPodThatWaitsForVolume(api);
  const claim = () => api.get("persistentvolumeclaims", "default/data");
  lead({ leading: true, term: 1 });
  const selection = await until(() => claim()?.metadata.annotations, "the node to be selected");
  const annotations = { ...selection, "pv.kubernetes.io/bind-completed": "yes" };
  putObject(api, "persistentvolumes", "far", {
    spec: {
      claimRef: { namespace: "default", name: "data", uid: "data" },
      nodeAffinity: {
        required: { nodeSelectorTerms: [{ matchExpressions: [{ key: "far", operator: "Exists" }] }] },
      },
    },
    status: { phase: "Bound" },
  });
  putObject(api, "persistentvolumeclaims", "default/data", {
    metadata: { ...claim()?.metadata, annotations },
    spec: { volumeName: "far" },
    status: { phase: "Bound" },
  });
  await until(() => api.requests.some((each) => each.startsWith("POST /apis/events.k8s.io/")), "the outcome");
  assert.deepEqual(
    api.requests.filter((each) => each.includes("/binding")),
    [],
  );
});

const wholeNode = [{ name: "c", resources: { requests: { cpu: "1" } } }];

function putPodThatWaitsForVolume(api: TestApi): void {
  putObject(api, "nodes", "n", {
    spec: {},
    status: { allocatable: { cpu: "1", pods: "10" } },
  });
  putObject(api, "storageclasses", "late", {
    provisioner: "example.com/disks",
    volumeBindingMode: "WaitForFirstConsumer",
  });
  putObject(api, "persistentvolumeclaims", "default/data", {
    spec: {
      accessModes: ["ReadWriteOnce"],
      storageClassName: "late",
      volumeMode: "Filesystem",
      resources: { requests: { storage: "1Gi" } },
    },
    status: { phase: "Pending" },
  });
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  const spec = { containers: wholeNode, volumes, priority: 1 };
  putObject(api, "pods", "default/first", { spec, status: {} });
}

function putObject(api: TestApi, plural: string, key: string, rest: object): void {
  const [name = "", namespace] = key.split("/").reverse();
  api.put(plural, { metadata: { name, ...(namespace !== undefined && { namespace }) }, ...rest });
}
