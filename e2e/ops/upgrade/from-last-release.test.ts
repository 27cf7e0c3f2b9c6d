/**
 * Upgrades a lab (a test cluster on one machine) from the last release to this one. It has two control-plane nodes (n1,
 * n2), a worker (n3) and a witness (n4), with a pod on each kubelet and a client that writes continuously. Each test
 * continues with the cluster that the previous one left.
 */
import assert from "node:assert/strict";
import { existsSync, globSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { readIdentity } from "#cluster/state/identity.ts";
import { configMaps, pods, secrets, services } from "#kube/kinds/resources.ts";
import { localProvisioner } from "#kube/kinds/storage/provisioning.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { previousRelease } from "#lib/base/old-releases.ts";
import { version } from "#lib/base/version.ts";
import { labUp, trivetProgram } from "#lab/cluster.ts";
import { openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import {
  hasKubectl,
  Kubectl,
  realLauncher,
  waitTimeoutMs,
  skipUnlessRoot,
  waitFor,
} from "../../harness/harness.ts";
import { Api } from "../../harness/api.ts";
import { TestLab } from "../../harness/lab.ts";
import { Writer } from "../../harness/writer.ts";
import { Cluster } from "../keys/cluster.ts";
import { assertKeysReplaced, readKeys } from "../keys/inventory.ts";
import { testPullAndReboot } from "./pull-and-reboot.ts";
import { changedPackage, checkOutLastRelease, packRelease, skipUnlessHistory } from "./releases.ts";
import { describeContainers, startPodOnEachNode, startPodWithVolumes } from "./workloads.ts";

const skip = skipUnlessRoot || skipUnlessHistory || (!hasKubectl && needs.debianPackages);
const servicesEach = 10;
const volumeDir = "/var/lib/claimed";
const secretData = { by: btoa("this release") };
const names = ["n1", "n2", "n3", "n4"];
const crashOnWitness = `[ "\${1:-}" != serve ] || ! grep -q '"role": "witness"' /var/lib/trivet/node.json || { echo "trivet: a bug in witnesses" >&2; exit 1; }`;

const servicesBy = (by: string) =>
  Array.from({ length: servicesEach }, (_, index) => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: `${by}-${index}`, labels: { mixed: by } },
    spec: { ports: [{ port: 80 }] },
  }));

describe(`upgrades from ${previousRelease.version}`, { skip }, () => {
  let directory: string;
  let lastLauncher: string;
  let newPackage: string;
  let lab: Lab;
  let kubectl: Kubectl;
  let writer: Writer | undefined;
  let containers: string[];

  const runWith =
    (program: string) =>
    (node: string, ...args: string[]) =>
      lab.mustRun(node, [program, ...args], { timeoutMs: 4 * waitTimeoutMs });
  const trivet = runWith(realLauncher);
  const lastTrivet = (node: string, ...args: string[]) => runWith(lastLauncher)(node, ...args);
  const dataDirOf = (node: string) => lab.pathOf(node, "/var/lib/trivet");
  const releasesOn = (node: string) => globSync("releases/*", { cwd: dataDirOf(node) });
  const newTrees = () => names.flatMap(releasesOn).filter((name) => name.startsWith(`releases/${version}`));
  const versions = () =>
    names.map(
      (node) =>
        (JSON.parse(readFileSync(join(dataDirOf(node), "trivet.pid"), "utf8")) as { version: string })
          .version,
    );
  const podDirectories = () => readdirSync(lab.pathOf("n3", "/var/lib/kubelet/pods")).sort();
  const podsOfWorker = async () =>
    (await kubectl.api.list(pods, { namespace: "*", fieldSelector: "spec.nodeName=n3" }))
      .map(({ metadata }) => metadata.uid)
      .sort();

  before(async () => {
    // The lab's hosts can see /var/tmp.
    directory = mkdtempSync("/var/tmp/trivet-upgrade-");
    lastLauncher = await checkOutLastRelease(join(directory, "last"));
    await TestLab.down();
    const [{ kubeconfig }, file] = await Promise.all([
      labUp({ nodes: 2, workers: 1, witnesses: 1, program: trivetProgram([lastLauncher]) }),
      packRelease(join(directory, "new"), version),
    ]);
    newPackage = file;
    lab = await openLab();
    kubectl = new Kubectl(kubeconfig);
  });
  after(async () => {
    await writer?.stop();
    await TestLab.down();
    rmSync(directory, { recursive: true, force: true });
  });

  test("a node that was pulled and rebooted refuses an older cluster, and can return to the last release", () =>
    testPullAndReboot(lab, lastLauncher));

  test("the last release runs pods and accepts writes", async () => {
    await lab.mustRun("n3", ["mkdir", "-p", `${volumeDir}/local`]);
    await Promise.all([startPodOnEachNode(kubectl), startPodWithVolumes(kubectl, "n3", volumeDir)]);
    containers = await describeContainers(kubectl);
    assert.equal(containers.length, 4);
    const endpoints = ["n1", "n2"].map((node) => `${lab.host(node).address}:16443`);
    writer = new Writer("upgrade", kubectl.kubeconfig, endpoints, { isFrugal: true }).start();
  });

  test("the commands of both releases name the objects that a new default affects, and change nothing", async () => {
    await kubectl.api.patch(configMaps, "kube-system/trivet-settings", {
      data: { "volume-write-through": null },
    });
    await kubectl.api.apply({
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: "affected" },
      provisioner: localProvisioner,
      parameters: { replicas: "2" },
    });
    const affectedPattern = /volume-write-through will be on, .*: StorageClass affected; to accept that/;
    await assert.rejects(trivet("n1", "upgrade", newPackage, "--dry-run"), affectedPattern);
    await assert.rejects(trivet("n1", "upgrade", newPackage), /use --force; nothing was changed$/);
    await assert.rejects(lastTrivet("n1", "upgrade", newPackage, "--cluster"), affectedPattern);
    await assert.rejects(lastTrivet("n3", "upgrade", newPackage), /upgrade the control-plane nodes first/);
    assert.deepEqual([versions(), newTrees()], [names.map(() => previousRelease.version), []]);
    await lastTrivet("n1", "settings", "set", "volume-write-through=on");
  });

  test("a release that removes an API in use is refused", async () => {
    const withoutDaemonSets = await changedPackage(newPackage, "release.json", (text) =>
      text.replace('"apps/v1/daemonsets",', ""),
    );
    await assert.rejects(
      trivet("n1", "upgrade", withoutDaemonSets, "--cluster", "--dry-run"),
      /removes apps\/v1\/daemonsets, which is used by default\/bystander \(written by .*e2e.*started: \d+$/m,
    );
    assert.deepEqual(newTrees(), []);
  });

  test("an interrupted upgrade leaves a working mixed cluster, resumes, and rolls back if a node fails", async () => {
    const broken = await changedPackage(newPackage, "trivet", (text) =>
      text.replace(/^warnings=/m, () => `${crashOnWitness}\nwarnings=`),
    );
    const args = ["upgrade", broken, "--cluster"];
    const pid = await lab.spawn("n1", "upgrade", [realLauncher, ...args], { once: true });
    await waitFor("the first staged release", () => newTrees().length > 0);
    await Promise.all(
      ["n1", "n2"].map((node) => assert.rejects(trivet(node, ...args), /another upgrade is running/)),
    );
    const first = await waitFor("the first move", () =>
      ["n1", "n2"].find((node) => releasesOn(node).includes("releases/previous")),
    );
    process.kill(pid, "SIGINT");
    await waitFor("the command to exit", () => !existsSync(`/proc/${pid}`));
    await waitFor("the end of the trial", () => releasesOn(first).includes("releases/last-move.json"));
    const status = await trivet(first, "status", "--wait-ready");
    assert.match(status, /^upgrade: to .*, started on n1, is unfinished/m);
    assert.match(status, new RegExp(`^mixed releases: .*${version} on ${first}`, "m"));

    const [old, upgraded] = [first === "n1" ? "n2" : "n1", first].map(
      (node) => new Api(kubectl.kubeconfig, `https://${lab.host(node).address}:16443`),
    ) as [Api, Api];
    await Promise.all([old.apply(...servicesBy("old")), upgraded.apply(...servicesBy("new"))]);
    await upgraded.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "new" }, data: secretData });
    await startPodOnEachNode(kubectl, "in-a-mixed-cluster");
    const stored = async () => ({
      addresses: (await upgraded.list(services, { labelSelector: "mixed" })).map(
        ({ spec }) => spec?.clusterIP,
      ),
      secret: (await upgraded.get(secrets, "new")).data,
    });
    const written = await stored();
    assert.equal(new Set(written.addresses).size, 2 * servicesEach);

    await assert.rejects(
      trivet("n1", ...args),
      /n[12]: rolling back to .* failed on n4: the node exited: a bug in witnesses; the upgrade was rolled back$/s,
    );
    assert.deepEqual([versions(), newTrees()], [names.map(() => previousRelease.version), []]);
    assert.deepEqual(await stored(), written);
  });

  test("the last release's command upgrades all nodes, which then migrate their data", async () => {
    assert.equal(
      await lastTrivet("n1", "upgrade", version, "--cluster", "--release-source", dirname(newPackage)),
      `n1, n2, n3, n4 run ${version}\n`,
    );
    assert.deepEqual(
      versions(),
      names.map(() => version),
    );
    assert.equal(await lastTrivet("n3", "version"), `trivet ${version}\n`);
    assert.doesNotMatch(await trivet("n1", "status"), /^(upgrade|mixed releases):/m);
    assert.match(await trivet("n1", "upgrade", "--cluster"), /n1, n2, n3, n4 run .* already: nothing to do/);
    for (const node of names)
      await waitFor(
        `the migrations of ${node}`,
        () => readIdentity(dataDirOf(node))?.migrations !== undefined,
      );
  });

  test("no container was restarted, and no write was rejected or lost", async () => {
    assert.deepEqual(writer?.errorResponses, []);
    assert.deepEqual(await describeContainers(kubectl), containers);
    const endpoint = `${lab.host("n2").address}:16443`;
    assert.ok(await writer?.stopAndVerify({ kubeconfig: kubectl.kubeconfig, endpoint }));
  });

  test("all keys are rotated, and the pods that the last release started get new tokens", async () => {
    const cluster = new Cluster(lab);
    const keys = await readKeys(cluster);
    await trivet("n1", "rotate-keys", "--yes", "--immediate");
    await cluster.waitForGeneration(2);
    await assertKeysReplaced(cluster, keys);
    assert.deepEqual(await describeContainers(kubectl), containers);
    assert.deepEqual((await kubectl.api.get(secrets, "new")).data, secretData);
    const token = await kubectl.ok([
      "exec",
      "keeper",
      "--",
      "cat",
      "/var/run/secrets/kubernetes.io/serviceaccount/token",
    ]);
    const review = JSON.stringify({
      apiVersion: "authentication.k8s.io/v1",
      kind: "TokenReview",
      spec: { token },
    });
    assert.equal(
      await kubectl.ok(["create", "-f", "-", "-o", "jsonpath={.status.authenticated}"], review),
      "true",
    );
  });

  test("PVC data survives the deletion of a pod that the last release started", async () => {
    await kubectl.api.delete(pods, "keeper");
    assert.equal(
      await lab.mustRun("n3", ["cat", `${volumeDir}/local/file`, `${volumeDir}/hostPath/file`]),
      "kept\nkept\n",
    );
    assert.deepEqual(podDirectories(), await podsOfWorker());
  });

  test("a node changes to the private layout and back, and restarts no container for it", async () => {
    const bystanders = await describeContainers(kubectl);
    await trivet("n3", "up", "--host-layout", "private");
    assert.deepEqual([await describeContainers(kubectl), podDirectories()], [bystanders, []]);

    await startPodWithVolumes(kubectl, "n3", volumeDir);
    const all = await describeContainers(kubectl);
    const { uid } = (await kubectl.api.get(pods, "keeper")).metadata;
    const readScratch = (root: string) =>
      lab.mustRun("n3", ["cat", `${root}/${uid}/volumes/kubernetes.io~empty-dir/scratch/file`]);
    await assert.rejects(readScratch("/var/lib/kubelet/pods"));

    await trivet("n3", "up", "--host-layout", "standard");
    await lab.mustRun("n3", [
      "ls",
      "-L",
      "/etc/cni/net.d/09-trivet.conflist",
      "/run/containerd/containerd.sock",
    ]);
    await startPodOnEachNode(kubectl, "in-the-standard-layout");
    assert.equal(await waitFor("the emptyDir", () => readScratch("/var/lib/kubelet/pods")), "kept\n");
    assert.equal(await readScratch("/var/lib/trivet/agent/pods"), "kept\n");
    assert.deepEqual([await describeContainers(kubectl), podDirectories()], [all, await podsOfWorker()]);
  });

  test("the error names an unreachable node", async () => {
    await lab.stop("n3");
    await assert.rejects(trivet("n1", "upgrade", "--cluster"), /trivet: failed to reach n3 at /);
  });
});
