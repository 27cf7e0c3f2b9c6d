/**
 * Tests update, rollback and node loss for every kind of workload on real nodes, and that a deposed leader's late
 * writes are rejected.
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
import { hasKubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { checkPodStreams } from "./sessions.ts";
import { checkUsers } from "./users.ts";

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

describe("workloads on three nodes", { skip }, () => {
  let lab: TestLab;

  before(async () => {
    lab = await TestLab.up(3);
    await lab.api.waitForAll(resources.nodes, "Ready");
  });
  after(async () => {
    await TestLab.down();
  });

  async function field(kind: string, name: string, path: string): Promise<string> {
    return lab.kubectl.ok(["get", kind, name, "-o", `jsonpath={${path}}`]);
  }

  /** The values of REVISION in the containers of the pods that are not being deleted. */
  async function revisions(app: string): Promise<string> {
    const { items } = await lab.kubectl.json<{
      items: {
        metadata: { deletionTimestamp?: string };
        spec: { containers: { env: { value: string }[] }[] };
      }[];
    }>(["get", "pods", "-l", `app=${app}`]);
    return items
      .filter((each) => each.metadata.deletionTimestamp === undefined)
      .map((each) => each.spec.containers[0]?.env[0]?.value)
      .join("");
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
    await lab.api.waitForCondition(resources.jobs, "indexed", "Failed");
    assert.equal(await field("job", "indexed", ".status.completedIndexes"), "0,2");
    assert.equal(await field("job", "indexed", ".status.failedIndexes"), "1");
    await waitFor("two replicas", async () => {
      return (await field("rc", "classic", ".status.readyReplicas")) === "2";
    });
    await lab.kubectl.ok(["delete", "rc", "classic", "--wait=false"]);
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
    await waitFor("each Deployment to exceed its quota", async () => {
      const events = await lab.kubectl.ok(["get", "events", "-A", "--field-selector=reason=FailedCreate"]);
      assert.deepEqual([...new Set(events.match(/^\S+(?=.*exceeded quota)/gm))], names, events);
      return true;
    });
    await lab.api.waitForCondition(resources.deployments, `${names[0]!}/many`, "ReplicaFailure");
    const where = await lab.kubectl.ok([
      "get",
      "pods",
      "-A",
      "-l",
      "app=many",
      "-o",
      "jsonpath={.items[*].metadata.namespace}",
    ]);
    assert.deepEqual(
      where.split(" "),
      names.flatMap((each) => [each, each]),
    );
    await lab.kubectl.ok(["delete", "namespaces", "--wait=false", ...names]);
  });

  test("a StatefulSet is updated and rolled back in order, with a partition in between", async () => {
    const set = { replicas: 2, serviceName: "db", selector: selector("db"), template: template("db") };
    await lab.api.apply(workload("apps/v1", "StatefulSet", "db", set));
    await lab.api.waitForRollout(resources.statefulSets, "db");
    const partition = (at: number): object => ({
      spec: { updateStrategy: { rollingUpdate: { partition: at } } },
    });
    await lab.kubectl.ok(["patch", "statefulset", "db", "-p", JSON.stringify(partition(1))]);
    await setRevision("statefulset", "db", "2");
    await waitFor("the upper half is new", async () => (await revisions("db")) === "12");
    await lab.kubectl.ok(["patch", "statefulset", "db", "-p", JSON.stringify(partition(0))]);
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
    const [first] = JSON.parse(
      `[${(await lab.kubectl.ok(["get", "pods", "-l", "app=long", "-o", 'jsonpath={"\\""}{.items[0].spec.nodeName}{"\\""}'])).trim()}]`,
    ) as [string];
    const leader = await lab.leader();
    // Kill the node that has the Job's pod, unless it is the leader. In that case only the other workloads are
    // affected.
    const lost = first === leader ? lab.nodes.find(({ name }) => name !== leader)!.name : first;
    lab.useApiServer(leader);
    await lab.do("kill", lost);
    await waitFor("all replicas on the other nodes", async () => {
      const { items } = await lab.kubectl.json<{
        items: {
          metadata: { deletionTimestamp?: string };
          spec: { nodeName?: string };
          status: { phase: string };
        }[];
      }>(["get", "pods", "-l", "app in (web,long)"]);
      const alive = items.filter((each) => each.metadata.deletionTimestamp === undefined);
      return (
        alive.length === 4 &&
        alive.every(({ spec, status }) => spec.nodeName !== lost && status.phase === "Running")
      );
    });
    const orphan = (await lab.kubectl.ok(["get", "pods", "-l", "app=db", "-o", "wide", "--no-headers"]))
      .split("\n")
      .find((line) => line.includes(` ${lost} `))
      ?.split(" ")[0];
    if (orphan !== undefined) {
      assert.notEqual(await field("pod", orphan, ".metadata.deletionTimestamp"), "");
      await lab.kubectl.ok(["delete", "pod", orphan, "--force", "--grace-period=0"]);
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
      assert.notEqual((await lab.kubectl.run(["get", "configmap", "too-late"])).code, 0);
      const holder = await waitFor("the new leader's lease", async () => {
        const lease = ["get", "lease", "-n", "kube-system", "kube-scheduler"];
        const text = await lab.kubectl.ok([...lease, "-o", "jsonpath={.spec.holderIdentity}"]);
        return text.startsWith(`${former}_`) ? undefined : text;
      });
      assert.match(holder, /^n[123]_\d+$/);
    } finally {
      await connection.close();
    }
  });

  test("the CronJob has completed a Job", async () => {
    await waitFor("a finished Job of the CronJob", async () => {
      return (await field("cronjob", "tick", ".status.lastSuccessfulTime")) !== "";
    });
    await lab.api.delete(resources.cronJobs, "tick");
  });
});
