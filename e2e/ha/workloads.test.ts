/**
 * Tests update, rollback and node loss for every kind of workload on real nodes, and that a deposed leader's late
 * writes are rejected. The tests of a worker use the lab first.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import * as resources from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { ResourceName } from "#kube/client/types.ts";
import { hasKubectl, skipUnlessRoot } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { checkPodStreams } from "./sessions.ts";
import { checkUsers } from "./users.ts";
import { workerTests } from "./worker.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const configMaps: ResourceName = { group: "", version: "v1", plural: "configmaps" };

/** Makes pods leave a failed node after one second. */
const tolerations = ["not-ready", "unreachable"].map((reason) => ({
  key: `node.kubernetes.io/${reason}`,
  operator: "Exists",
  effect: "NoExecute",
  tolerationSeconds: 1,
}));

function template(app: string, container: object = {}, spec: object = {}): object {
  return {
    metadata: { labels: { app } },
    spec: {
      tolerations,
      terminationGracePeriodSeconds: 1,
      containers: [{ name: "main", image: demoImage, env: [{ name: "REVISION", value: "1" }], ...container }],
      ...spec,
    },
  };
}

function workload(apiVersion: string, kind: string, name: string, spec: object): object {
  return { apiVersion, kind, metadata: { name, namespace: "default" }, spec };
}

const selector = (app: string): object => ({ matchLabels: { app } });
const forever = { command: ["sleep", "1000"] };
const perNode = { topologyKey: "kubernetes.io/hostname", whenUnsatisfiable: "ScheduleAnyway", maxSkew: 1 };

let lab: TestLab;

describe("three control-plane nodes", { skip }, () => {
  before(async () => {
    lab = await TestLab.up(3, 1);
  });
  after(() => TestLab.down());

  describe("a worker", () => workerTests(() => lab));
  describe("workloads", workloadTests);
});

function withoutTerminating(pods: resources.Pod[]): resources.Pod[] {
  return pods.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
}

/** Returns the values of REVISION in the order of the pods' names. */
function revisionsOf(pods: resources.Pod[]): string {
  return withoutTerminating(pods)
    .toSorted((a, b) => a.metadata.name.localeCompare(b.metadata.name))
    .map(({ spec }) => spec.containers[0]?.env?.[0]?.value)
    .join("");
}

function workloadTests(): void {
  async function revisions(app: string): Promise<string> {
    return revisionsOf(await lab.api.list(resources.pods, { labelSelector: `app=${app}` }));
  }

  async function setRevision(kind: string, name: string, value: string): Promise<void> {
    await lab.kubectl.ok(["set", "env", `${kind}/${name}`, `REVISION=${value}`]);
  }

  test("an indexed Job and a ReplicationController run their pods, and a CronJob is created", async () => {
    const run = (command: string): object => ({ command: ["sh", "-c", command] });
    await lab.api.apply(
      workload("batch/v1", "CronJob", "tick", {
        schedule: "* * * * *",
        jobTemplate: { spec: { template: template("tick", run("true"), { restartPolicy: "Never" }) } },
      }),
      workload("batch/v1", "Job", "indexed", {
        completions: 3,
        parallelism: 3,
        completionMode: "Indexed",
        backoffLimitPerIndex: 1,
        template: template("indexed", run("test $JOB_COMPLETION_INDEX != 1"), { restartPolicy: "Never" }),
      }),
      workload("v1", "ReplicationController", "classic", {
        replicas: 2,
        selector: { app: "classic" },
        template: template("classic"),
      }),
    );
    const { status } = await lab.api.waitForCondition(resources.jobs, "indexed", "Failed");
    assert.equal(status?.completedIndexes, "0,2");
    assert.equal(status?.failedIndexes, "1");
    await lab.api.waitFor(
      resources.replicationControllers,
      "classic",
      "two replicas",
      (each) => each.status?.readyReplicas === 2,
    );
    await lab.api.delete(resources.replicationControllers, "classic", { wait: false });
  });

  test("streaming connections to a pod", (t) => checkPodStreams(t, lab.kubeconfig));

  test("users with revocable kubeconfigs", (t) => checkUsers(t, lab));

  test("a quota limits a Deployment that is created immediately after it", async () => {
    const names = Array.from({ length: 6 }, (_, at) => `limited-${at}`);
    // Unschedulable pods count against the quota too.
    const pods = template("many", {}, { nodeSelector: { nowhere: "true" } });
    for (const namespace of names) {
      const metadata = { name: "many", namespace };
      await lab.api.apply(
        { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } },
        { apiVersion: "v1", kind: "ResourceQuota", metadata, spec: { hard: { pods: "2" } } },
        {
          apiVersion: "apps/v1",
          kind: "Deployment",
          metadata,
          spec: { replicas: 5, selector: selector("many"), template: pods },
        },
      );
    }
    // As upstream, the condition ReplicaFailure keeps its first cause, which can be the missing default ServiceAccount.
    const failures = { namespace: "*", fieldSelector: "reason=FailedCreate" };
    await lab.api.waitForList(resources.events, failures, "each Deployment to exceed its quota", (events) => {
      const exceeded = events.filter(({ message }) => message?.includes("exceeded quota"));
      return (
        [...new Set(exceeded.map(({ metadata }) => metadata.namespace))].toSorted().join() === names.join()
      );
    });
    await lab.api.waitForCondition(resources.deployments, `${names[0]!}/many`, "ReplicaFailure");
    const created = await lab.api.list(resources.pods, { namespace: "*", labelSelector: "app=many" });
    assert.deepEqual(
      created.map(({ metadata }) => metadata.namespace),
      names.flatMap((each) => [each, each]),
    );
    for (const name of names) await lab.api.delete(resources.namespaces, name, { wait: false });
  });

  test("a StatefulSet is updated and rolled back in order, with a partition in between", async () => {
    const set = { replicas: 2, serviceName: "db", selector: selector("db"), template: template("db") };
    await lab.api.apply(workload("apps/v1", "StatefulSet", "db", set));
    await lab.api.waitForRollout(resources.statefulSets, "db");
    const partition = (at: number): object => ({
      spec: { updateStrategy: { rollingUpdate: { partition: at } } },
    });
    await lab.api.patch(resources.statefulSets, "db", partition(1));
    await setRevision("statefulset", "db", "2");
    await lab.api.waitForList(
      resources.pods,
      { labelSelector: "app=db" },
      "the upper half to be new",
      (pods) => revisionsOf(pods) === "12",
    );
    await lab.api.patch(resources.statefulSets, "db", partition(0));
    await lab.api.waitForRollout(resources.statefulSets, "db");
    assert.equal(await revisions("db"), "22");
    await lab.kubectl.ok(["rollout", "undo", "statefulset/db"]);
    await lab.api.waitForRollout(resources.statefulSets, "db");
    assert.equal(await revisions("db"), "11");
  });

  test("a DaemonSet is updated and rolled back, node by node", async () => {
    const set = { selector: selector("log"), template: template("log") };
    await lab.api.apply(workload("apps/v1", "DaemonSet", "log", set));
    await lab.api.waitForRollout(resources.daemonSets, "log");
    await setRevision("daemonset", "log", "2");
    await lab.api.waitForRollout(resources.daemonSets, "log");
    assert.equal(await revisions("log"), "222");
    await lab.kubectl.ok(["rollout", "undo", "daemonset/log"]);
    await lab.api.waitForRollout(resources.daemonSets, "log");
    assert.equal(await revisions("log"), "111");
  });

  test("when a node fails, Deployment and Job pods move, a StatefulSet pod waits for a forced deletion, and a DaemonSet pod returns with the node", async () => {
    const spread = { topologySpreadConstraints: [{ ...perNode, labelSelector: selector("web") }] };
    await lab.api.apply(
      workload("apps/v1", "Deployment", "web", {
        replicas: 3,
        selector: selector("web"),
        template: template("web", {}, spread),
      }),
      workload("batch/v1", "Job", "long", {
        template: template("long", forever, { restartPolicy: "Never" }),
      }),
    );
    await lab.api.waitForRollout(resources.deployments, "web");
    await lab.api.waitForAll(resources.pods, "Ready", { labelSelector: "app=long" });
    const first = (await lab.api.list(resources.pods, { labelSelector: "app=long" }))[0]!.spec.nodeName!;
    const leader = await lab.leader();
    // Kill the node that has the Job's pod, unless it is the leader. In that case only the other workloads are
    // affected.
    const lost = first === leader ? lab.nodes.find(({ name }) => name !== leader)!.name : first;
    lab.useApiServer(leader);
    await lab.do("kill", lost);
    const moving = { labelSelector: "app in (web,long)" };
    await lab.api.waitForList(resources.pods, moving, "all replicas on the other nodes", (pods) => {
      const alive = withoutTerminating(pods);
      return (
        alive.length === 4 &&
        alive.every(({ spec, status }) => spec.nodeName !== lost && status.phase === "Running")
      );
    });
    const [orphan] = await lab.api.list(resources.pods, {
      labelSelector: "app=db",
      fieldSelector: `spec.nodeName=${lost}`,
    });
    if (orphan !== undefined) {
      assert.ok(orphan.metadata.deletionTimestamp);
      await lab.api.delete(resources.pods, orphan.metadata.name, { gracePeriodSeconds: 0 });
      await lab.api.waitForRollout(resources.statefulSets, "db");
    }
    await lab.do("start", lost);
    await lab.api.waitForCondition(resources.nodes, lost, "Ready");
    await lab.api.waitForRollout(resources.daemonSets, "log");
  });

  test("writes of a leader that was paused and replaced are rejected", async () => {
    const former = await lab.leader();
    const { term } = (await lab.status(former)).highAvailability;
    const { transport } = readKubeconfig(lab.kubeconfig);
    const connection = httpsTransport({
      ...transport,
      endpoints: [`${lab.node(former).address}:16443`],
      pingIntervalMs: 60_000,
    });
    const client = createClient({ transport: connection.handler, userAgent: "e2e", deadlineMs: 60_000 });
    const write = async (name: string): Promise<string> =>
      client
        .create(
          configMaps,
          { apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace: "default" } },
          { fenceTerm: term },
        )
        .then(
          () => "written",
          (error: Error) => error.message,
        );
    try {
      assert.equal(await write("in-time"), "written");
      await lab.do("pause", former);
      // This request waits in the paused node's socket, like a controller's write that was decided but not yet sent.
      const late = write("too-late");
      const next = await lab.leader([former]);
      lab.useApiServer(next);
      assert.ok((await lab.status(next)).highAvailability.term > term);
      // A commit in the new term is what fences the former leader.
      await lab.kubectl.ok(["create", "configmap", "new-term"]);
      await lab.do("resume", former);
      assert.match(await late, /fenced/);
      assert.equal(await lab.api.find(resources.configMaps, "too-late"), undefined);
      const holder = await lab.api.waitFor(
        resources.leases,
        "kube-system/kube-scheduler",
        "a new holder",
        ({ spec }) => {
          const identity = spec?.holderIdentity ?? "";
          return !identity.startsWith(`${former}_`) && identity;
        },
      );
      assert.match(holder, /^n[123]_\d+$/);
    } finally {
      await connection.close();
    }
  });

  test("the CronJob has completed a Job", async () => {
    await lab.api.waitFor(
      resources.cronJobs,
      "tick",
      "a finished Job",
      ({ status }) => status?.lastSuccessfulTime,
    );
    await lab.api.delete(resources.cronJobs, "tick");
  });
}
