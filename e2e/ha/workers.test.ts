/** Tests a worker node. It has no datastore or API server, so it must fail over between control-plane nodes. */
import { readFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import assert from "node:assert/strict";
import { nodes, services } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { hasKubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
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

describe("a worker", { skip }, () => {
  let lab: TestLab;
  before(async () => {
    lab = await TestLab.up(3, 1);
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
    await TestLab.down();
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
    await waitFor(
      "the conditions to be removed",
      async () => !/ServiceProblem/.test(await lab.kubectl.ok(["get", "nodes", "-o", "json"])),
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
    await lab.kubectl.ok(["label", "node", worker, "end-of-history=true"]);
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
    const podIP = await lab.kubectl.ok(["get", "pod", "first", "-o", "jsonpath={.status.podIP}"]);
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
    assert.equal(await lab.kubectl.ok(["get", "node", worker, "--ignore-not-found"]), "");
  });
});
