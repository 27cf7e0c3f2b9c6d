/** Checks test clusters in a project that has installed the npm package and @kubernetes/client-node, on any system. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { test } from "node:test";
import { CoreV1Api, KubeConfig } from "@kubernetes/client-node";
import { startTestCluster } from "trivet/testing";

test("the library starts and stops a cluster", async () => {
  const cluster = await startTestCluster({ nodes: 2 });
  const config = new KubeConfig();
  config.loadFromFile(cluster.kubeconfigPath);
  assert.equal((await config.makeApiClient(CoreV1Api).listNode()).items.length, 2);
  await cluster.stop();
  assert.ok(!existsSync(cluster.kubeconfigPath));
});

test("the command sets KUBECONFIG and returns the exit code", () => {
  const script = "process.exit(fs.existsSync(process.env.KUBECONFIG) ? 7 : 1)";
  const args = ["node_modules/trivet/src/main/test-cluster.js", "--", process.execPath, "--eval", script];
  assert.equal(spawnSync(process.execPath, args, { stdio: "inherit" }).status, 7);
});
