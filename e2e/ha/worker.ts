/** Tests a worker node. It has no datastore or API server, so it must fail over between control-plane nodes. */
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import assert from "node:assert/strict";
import { nodes, pods, services } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { hasCondition } from "../harness/api.ts";
import { waitFor } from "../harness/harness.ts";
import type { TestLab } from "../harness/lab.ts";

const worker = "n4";

function pod(name: string): unknown {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, labels: { app: "web" } },
    spec: {
      nodeSelector: { "kubernetes.io/hostname": worker },
      containers: [{ name: "web", image: demoImage, ports: [{ containerPort: 8080 }] }],
    },
  };
}

/** Needs three control-plane nodes and a worker. Leaves a lab of the three, all Ready, without workloads. */
export function workerTests(getLab: () => TestLab): void {
  let lab: TestLab;
  before(async () => {
    lab = getLab();
    await lab.api.waitForCondition(nodes, worker, "Ready");
    const service = {
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "web" },
      spec: { selector: { app: "web" }, ports: [{ port: 80, targetPort: 8080 }] },
    };
    await lab.api.apply(pod("first"), service);
    await lab.api.waitForReadyPod("first");
  });
  after(async () => {
    await lab.do("kill", worker);
    lab.nodes = lab.nodes.filter(({ name }) => name !== worker);
    await lab.do("start", "n1");
    await lab.api.delete(services, "web");
    await lab.kubectl.ok(["delete", "pods", "--all", "--force", "--ignore-not-found"]);
    await lab.api.waitForList(
      nodes,
      {},
      "three Ready nodes without taints",
      (all) =>
        all.length === 3 &&
        all.every((each) => hasCondition(each, "Ready") && (each.spec.taints ?? []).length === 0),
    );
    const { code, stderr } = await lab.exec("n1", "status", "--wait-ready");
    assert.equal(code, 0, stderr);
    await waitFor("high availability", async () => (await lab.status("n1")).highAvailability.enabled);
    lab.useApiServer("n1");
  });

  test("runs pods that reach Services and the cluster's DNS", async () => {
    const url = "http://web.default.svc.cluster.local/";
    const wget = ["exec", "first", "--", "timeout", "5", "wget", "-qO-", url];
    assert.match(await waitFor("the Service", () => lab.kubectl.ok(wget)), /first/);
    const { highAvailability } = await lab.status("n1");
    assert.ok(highAvailability.members.every((each) => each.name !== worker));
  });

  test("serves a Service at its own address, except at the kubelet's port, which status reports", async () => {
    const { address } = lab.node(worker);
    const ports = [8099, 10_250].map((port) => ({ name: `p${port}`, port, targetPort: 8080 }));
    const spec = { selector: { app: "web" }, externalIPs: [address], ports };
    await lab.api.apply({ apiVersion: "v1", kind: "Service", metadata: { name: "external" }, spec });
    const get = () => lab.do("exec", "n1", "--", "curl", "-s", "-m", "2", `http://${address}:8099/`);
    assert.match(await waitFor("the external address", get), /first/);
    const report =
      /and 3 more\) does not apply all Services: default\/external: \S+ port 10250\/tcp is ignored/;
    await waitFor("all nodes to report it", async () => report.test((await lab.exec("n1", "status")).stdout));
    assert.match(await lab.kubectl.ok(["exec", "first", "--", "echo", "reached"]), /reached/);
    await lab.api.delete(services, "external");
    await lab.api.waitForList(
      nodes,
      {},
      "the conditions to be removed",
      (all) => !/ServiceProblem/.test(JSON.stringify(all)),
    );
  });

  test("renews its certificate on request", async () => {
    const renewed = await lab.exec(worker, "certs", "--renew");
    assert.equal(renewed.code, 0, renewed.stderr);
    assert.match(await lab.kubectl.ok(["exec", "first", "--", "echo", "still here"]), /still here/);
  });

  test("stays Ready when its control-plane node is killed", async (t) => {
    const { resourceVersion } = (await lab.api.get(nodes, worker)).metadata;
    // n1 is the first endpoint that the worker tries.
    await lab.do("kill", "n1");
    lab.useApiServer("n2");
    const killedAtMs = Date.now();
    await lab.leader(["n1"]);
    await lab.api.apply(pod("second"));
    await lab.api.waitForReadyPod("second");
    t.diagnostic(`a new pod runs on the worker ${Date.now() - killedAtMs} ms after the kill`);
    // Once n1 is declared dead, a worker that had been silent for as long would be too.
    await lab.api.waitForCondition(nodes, "n1", "Ready", "Unknown");
    await lab.api.patch(nodes, worker, { metadata: { labels: { "end-of-history": "true" } } });
    const watch = `watch=1&timeoutSeconds=3&fieldSelector=metadata.name=${worker}&resourceVersion=${resourceVersion}`;
    const events = (await lab.api.text(`/api/v1/nodes?${watch}`)).trim().split("\n");
    const history = events.map((line) => (JSON.parse(line) as { object: Node }).object);
    assert.equal(history.at(-1)?.metadata.labels?.["end-of-history"], "true");
    for (const { status, spec } of history) {
      assert.equal(status?.conditions?.find(({ type }) => type === "Ready")?.status, "True");
      assert.deepEqual(spec?.taints ?? [], []);
    }
  });

  test("is locked out and stops its pods when it is removed", async () => {
    const shell = (script: string) => lab.do("exec", worker, "--", "sh", "-c", script);
    const pki = "--cert /var/lib/trivet/pki/agent.crt --key /var/lib/trivet/pki/agent.key";
    const statusOf = async (target: string) =>
      (
        await shell(
          `curl -sk -m 20 -o /dev/null -w '%{http_code}' ${pki} https://${lab.node("n3").address}:${target}`,
        )
      ).trim();
    const statuses = () => Promise.all(["16443/api/v1/nodes", "10250/images/blobs/none"].map(statusOf));
    assert.deepEqual(await statuses(), ["200", "404"]);
    const podIP = (await lab.api.get(pods, "first")).status.podIP!;
    const isServing = async () => /first/.test(await shell(`curl -s -m 2 http://${podIP}:8080/ || :`));
    assert.ok(await isServing());

    const removed = await lab.exec("n3", "remove-node", worker);
    assert.equal(removed.code, 0, removed.stderr);
    assert.deepEqual(await statuses(), ["401", "401"]);
    await waitFor("its pods to stop", async () => !(await isServing()));
    assert.match(
      readFileSync(`/var/lib/trivet-lab/logs/${worker}-trivet.log`, "utf8"),
      /this node was removed from the cluster/,
    );
    const status = await lab.exec(worker, "status");
    assert.match(status.stdout, /is revoked, because the node was removed/);
    assert.equal(status.code, 1);
    assert.equal(await lab.api.find(nodes, worker), undefined);
  });
}
