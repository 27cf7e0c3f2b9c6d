/** Tests shutting down the leader of three nodes while a shim hangs, and booting one node without a quorum. */
import assert from "node:assert/strict";
import { statSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { pods } from "#kube/kinds/resources.ts";
import { isAlive, runtimeProcesses } from "#node/kubelet/containerd/processes.ts";
import { openLab } from "#lab/lab.ts";
import { launcher, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { TestLab, ownDisks } from "../harness/lab.ts";
import { container, idle, isReady, main, runs } from "./pods/scenario.ts";

test(
  "leadership moves before pods are terminated, and a hung shim does not block the shutdown",
  { skip: skipUnlessSlow },
  async (context) => {
    const lab = await TestLab.up(3);
    context.after(() => TestLab.down());
    const nodeName = await lab.leader();
    lab.useApiServer(lab.nodes.find(({ name }) => name !== nodeName)!.name);
    const statusOf = async (name: string) => (await lab.api.get(pods, name)).status ?? {};
    const start = async (name: string, spec: object) => {
      const placement = { nodeName, tolerations: [{ operator: "Exists" }] };
      await lab.api.apply({
        apiVersion: "v1",
        kind: "Pod",
        metadata: { name },
        spec: { ...placement, ...spec },
      });
      await waitFor(name, async () => isReady(await statusOf(name)));
    };
    await start("frozen", { terminationGracePeriodSeconds: 1, ...main() });
    // Find the only shim in this lab node's mount namespace.
    const mountNamespaceOf = (pid: number) => statSync(`/proc/${pid}/ns/mnt`, { throwIfNoEntry: false })?.ino;
    const nodeNamespace = mountNamespaceOf(lab.node(nodeName).pid) ?? assert.fail("the node is not running");
    const [shim, ...others] = runtimeProcesses()
      .filter(({ pid, path }) => path.endsWith("c.sock") && mountNamespaceOf(pid) === nodeNamespace)
      .map(({ pid }) => pid);
    assert.ok(shim !== undefined && others.length === 0);
    await start("slow", {
      priorityClassName: "system-node-critical",
      ...main(idle, { lifecycle: { preStop: { sleep: { seconds: 10 } } } }),
    });
    process.kill(shim, "SIGSTOP");

    const shutdown = lab.exec(nodeName, "shutdown");
    await lab.leader([nodeName]);
    assert.ok(runs()(await statusOf("slow")), "the pod is still running");
    assert.match(await lab.kubectl.ok(["describe", "node", nodeName]), /node is shutting down/);
    const { code, stderr } = await shutdown;
    assert.equal(code, 0, stderr);
    assert.ok(!isAlive(shim));
    assert.equal((await statusOf("slow")).containerStatuses?.[0]?.state?.terminated?.exitCode, 0);

    await lab.do("start", nodeName);
    for (const name of ["frozen", "slow"])
      await waitFor(`${name} again`, async () => runs("main", 1)(await statusOf(name)));
  },
);

test("a node that boots without a quorum runs its static pods", { skip: skipUnlessSlow }, async (context) => {
  const lab = await TestLab.up(3, 0, 0, [], ownDisks);
  context.after(() => TestLab.down());
  const hosts = await openLab();
  const put = (path: string, content: object) =>
    writeFileSync(hosts.pathOf("n1", path), JSON.stringify(content), { flush: true });
  const [settings, staticPodPath] = ["/var/lib/kubelet.json", "/var/lib/own.json"];
  const ports = [{ containerPort: 8080, hostPort: 8088 }];
  const spec = { containers: [container("main", "exec demo", { ports })] };
  put(staticPodPath, { apiVersion: "v1", kind: "Pod", metadata: { name: "own" }, spec });
  put(settings, {
    apiVersion: "kubelet.config.k8s.io/v1beta1",
    kind: "KubeletConfiguration",
    staticPodPath,
  });
  await hosts.mustRun("n1", [launcher, "up", "--kubelet-config", settings]);
  const restarts = async () => {
    const { status } = await lab.api.get(pods, "own-n1");
    return isReady(status) && status.containerStatuses?.[0]?.restartCount;
  };
  await waitFor("the mirror pod", async () => (await restarts()) === 0);

  for (const { name } of lab.nodes) await hosts.kill(name, { power: true });
  await hosts.start("n1");
  const wget = ["timeout", "2", "busybox", "wget", "-qO-", `http://${lab.node("n1").address}:8088`];
  assert.match(await waitFor("the static pod's page", () => hosts.mustRun("n1", wget)), /own-n1/);
  await hosts.start("n2");
  await waitFor("the restart to be reported", async () => (await restarts()) === 1);
  assert.equal((await lab.exec("n1", "status", "--wait-ready")).code, 0);
});
