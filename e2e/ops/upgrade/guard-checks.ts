/** Tests that an upgrade from 0.4.0 names the workloads that the security fixes affect, and changes no node. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Lab } from "#lab/lab.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { imageWith } from "../../harness/custom-image.ts";
import { launcher, must, waitTimeoutMs } from "../../harness/harness.ts";
import type { Kubectl } from "../../harness/harness.ts";
import { changedPackage } from "./releases.ts";

interface Cluster {
  lab: Lab;
  kubectl: Kubectl;
  /** A directory that the lab's hosts can see. */
  directory: string;
  earlierLauncher: string;
  /** A package of this source. */
  nextPackage: string;
}

const namespace = "affected";
const oddImage = "trivet.local/odd-user:1";
const secrets =
  /does not list: deployments affected\/limited \(container main with envFrom [^()]*"other"[^()]*\)(;|$)/m;
const services = /services\/proxy will skip the endpoints that are not pods: affected\/outside(;|$)/m;
const podsOn = (node: string) =>
  new RegExp(
    `pods on ${node} will stop working: affected/full-${node} \\(files [^()]*\\), affected/odd-${node} \\(.* user ID \\(4294967296\\)\\)(;|$)`,
    "m",
  );

export async function testGuardChecks(cluster: Cluster): Promise<void> {
  const { lab, kubectl, earlierLauncher } = cluster;
  // An npm package has no Node.js. This one names the earlier release's, so that its checks run as an archive's would.
  const earlierNode = await must(join(dirname(earlierLauncher), "node_modules/.bin/node"), [
    "-p",
    "process.versions.node",
  ]);
  const nextPackage = await changedPackage(cluster.nextPackage, "release.json", (text) =>
    JSON.stringify({ ...(JSON.parse(text) as object), nodeVersion: earlierNode.trim() }),
  );
  /** Returns both output streams, which go to a pipe. */
  const upgrade = (program: string, ...args: string[]) =>
    lab.mustRun("n1", ["sh", "-c", '"$@" 2>&1 | cat', "sh", program, "upgrade", ...args], {
      timeoutMs: waitTimeoutMs,
    });
  const remove = (...args: string[]) => kubectl.ok(["-n", namespace, "delete", "--now", ...args]);
  await kubectl.ok(["create", "namespace", namespace]);
  try {
    await createObjects(kubectl);
    await Promise.all(["n1", "n3"].map((node) => startPods(cluster, node)));
    const byNewCommand = await upgrade(launcher, "--dry-run");
    const byOldCommand = await upgrade(earlierLauncher, nextPackage, "--cluster");
    for (const output of [byNewCommand, byOldCommand])
      for (const pattern of [secrets, podsOn("n1"), services]) assert.match(output, pattern);
    assert.doesNotMatch(byNewCommand, /checks have passed/);
    assert.match(byOldCommand, /fix them or use --force.*nothing was changed/);

    await Promise.all([remove("deployment", "limited"), remove("pods", "full-n1", "odd-n1")]);
    assert.match(await upgrade(launcher, "--dry-run"), /note: services\/proxy.*checks have passed/s);
    const byWorker = await upgrade(earlierLauncher, nextPackage, "--cluster");
    assert.match(byWorker, /^ {2}note: services\/proxy/m);
    assert.match(byWorker, podsOn("n3"));
    assert.match(byWorker, /repeat the command to upgrade regardless.*nothing was changed/);
    // This is what the repeated command would run on the worker.
    await lab.mustRun("n3", ["sh", "-c", `${launcher} version > /var/lib/trivet/releases/log`]);
  } finally {
    await remove("pods", "--all");
    await kubectl.ok(["delete", "namespace", namespace]);
  }
}

async function createObjects(kubectl: Kubectl): Promise<void> {
  const annotations = { "kubernetes.io/enforce-mountable-secrets": "true" };
  const labels = { app: "limited" };
  const containers = [{ name: "main", image: demoImage, envFrom: [{ secretRef: { name: "other" } }] }];
  const template = { metadata: { labels }, spec: { serviceAccountName: "limited", containers } };
  await kubectl.apply(
    { apiVersion: "v1", kind: "ServiceAccount", metadata: { namespace, name: "limited", annotations } },
    { apiVersion: "v1", kind: "ServiceAccount", metadata: { namespace, name: "free" } },
    {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { namespace, name: "limited" },
      spec: { replicas: 0, selector: { matchLabels: labels }, template },
    },
    {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata: { namespace, name: "outside", labels: { "kubernetes.io/service-name": "outside" } },
      addressType: "IPv4",
      endpoints: [{ addresses: ["192.0.2.99"] }],
    },
  );
}

/** Starts a pod with an invalid user, one that fills /etc/hosts, and one that stays within its limit. */
async function startPods(
  { lab, kubectl, directory, earlierLauncher }: Cluster,
  nodeName: string,
): Promise<void> {
  const archive = join(directory, `odd-user-${nodeName}.tar`);
  writeFileSync(archive, await imageWith(oddImage, { User: "4294967296" }, "4294967296:x:0:0::/:/bin/sh\n"));
  await lab.mustRun(nodeName, [earlierLauncher, "images", "import", archive]);
  const limited = { image: demoImage, resources: { limits: { "ephemeral-storage": "1Mi" } } };
  const odd = { image: oddImage, securityContext: { runAsNonRoot: true } };
  const pods = Object.entries({ full: limited, odd, small: limited }).map(([name, container]) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { namespace, name: `${name}-${nodeName}` },
    spec: {
      nodeName,
      serviceAccountName: "free",
      containers: [{ name, command: ["sleep", "3600"], ...container }],
    },
  }));
  await kubectl.apply(...pods);
  const names = pods.map(({ metadata }) => `pod/${metadata.name}`);
  await kubectl.ok(["-n", namespace, "wait", "--for=condition=Ready", "--timeout=180s", ...names]);
  await kubectl.ok([
    "-n",
    namespace,
    "exec",
    `full-${nodeName}`,
    "--",
    "sh",
    "-c",
    "head -c 2m /dev/zero >> /etc/hosts",
  ]);
}
