/**
 * Upgrades a lab (a test cluster on one machine) from an earlier release to this one, and then to a simulated next
 * release. It has two control-plane nodes (n1, n2), a worker (n3) and a witness (n4, a Raft tie-breaker), with a pod on
 * each kubelet and a client that writes continuously.
 */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { version } from "#lib/base/version.ts";
import { compareVersions } from "#release/versions.ts";
import { labUp, trivetProgram } from "#lab/cluster.ts";
import { openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import {
  hasKubectl,
  Kubectl,
  launcher,
  must,
  waitTimeoutMs,
  run,
  skipUnlessRoot,
  waitFor,
} from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { Cluster } from "../keys/cluster.ts";
import { assertKeysReplaced, readKeys } from "../keys/inventory.ts";
import { testGuardChecks } from "./guard-checks.ts";
import { describeContainers, startPodOnEachNode, startPodWithVolumes } from "./workloads.ts";
import {
  changedPackage,
  checkOut,
  lastRelease,
  nextVersion,
  packNextRelease,
  skipUnlessHistory,
} from "./releases.ts";
import { Writer } from "../../harness/writer.ts";

const skip = skipUnlessRoot || skipUnlessHistory || (!hasKubectl && needs.debianPackages);
const clusterIP = "jsonpath={.spec.clusterIP}";
const clusterIPs = "jsonpath={.items[*].spec.clusterIP}";
const uids = "jsonpath={.items[*].metadata.uid}";
const servicesEach = 10;
const volumeDir = "/var/lib/claimed";
const names = ["n1", "n2", "n3", "n4"];

const services = (by: string) =>
  Array.from({ length: servicesEach }, (_, index) => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: `${by}-${index}`, labels: { mixed: by } },
    spec: { ports: [{ port: 80 }] },
  }));

const migration = {
  apiVersion: "storagemigration.k8s.io/v1",
  kind: "StorageVersionMigration",
  metadata: { name: "services" },
  spec: { resource: { group: "", resource: "services" } },
};
const volumes = [{ name: "v", projected: { sources: [{ clusterTrustBundle: { name: "a", path: "a" } }] } }];
const podWithTrustBundle = [
  "run",
  "a",
  "--image=a",
  "--dry-run=server",
  `--overrides=${JSON.stringify({ spec: { volumes } })}`,
];

export function describeUpgradeFrom(release: typeof lastRelease): void {
  describe(`upgrades from ${release.version}`, { skip }, () => upgradeTests(release));
}

function upgradeTests(earlier: typeof lastRelease): void {
  // The upgrade to the next release does not depend on where the cluster began, so it is tested once.
  const testsNextRelease = earlier === lastRelease;
  // 0.4.0 added key rotation, and made the standard layout the default.
  const isBefore040 = compareVersions(earlier.version, "0.4.0") < 0;
  let directory: string;
  let earlierLauncher: string;
  let nextPackage: string;
  let lab: Lab;
  let kubectl: Kubectl;
  let writer: Writer | undefined;
  let containers: string[];
  let oldAddress: string;

  const trivet = (node: string, ...args: string[]) =>
    lab.mustRun(node, [launcher, ...args], { timeoutMs: 4 * waitTimeoutMs });
  const inData = (node: string, path: string) => lab.pathOf(node, `/var/lib/trivet/${path}`);
  const installedReleases = (node: string) => readdirSync(inData(node, "releases"));
  const podDirectories = () => readdirSync(lab.pathOf("n3", "/var/lib/kubelet/pods")).sort();
  const podsOfWorker = async () =>
    (await kubectl.ok(["get", "pods", "-A", "--field-selector=spec.nodeName=n3", "-o", uids]))
      .split(" ")
      .sort();
  const versions = () =>
    Promise.all(
      names.map(
        async (node) =>
          (JSON.parse(await trivet(node, "status", "--format", "json")) as { version: string }).version,
      ),
    );

  before(async () => {
    // The lab's hosts can see /var/tmp.
    directory = mkdtempSync("/var/tmp/trivet-upgrade-");
    earlierLauncher = await checkOut(earlier.commit, join(directory, "last"));
    await TestLab.down();
    const [{ kubeconfig, nodes }, file] = await Promise.all([
      labUp({ nodes: 2, workers: 1, witnesses: 1, program: trivetProgram([earlierLauncher]) }),
      testsNextRelease ? packNextRelease(join(directory, "next")) : "",
    ]);
    nextPackage = file;
    lab = await openLab();
    kubectl = new Kubectl(kubeconfig);
    await lab.mustRun("n3", ["mkdir", "-p", `${volumeDir}/local`]);
    await Promise.all([startPodOnEachNode(kubectl), startPodWithVolumes(kubectl, "n3", volumeDir)]);
    containers = await describeContainers(kubectl);
    await kubectl.ok(["create", "configmap", "old", "--from-literal=by=the last release"]);
    oldAddress = await kubectl.ok(["create", "service", "clusterip", "old", "--tcp=80", "-o", clusterIP]);
    if (earlier === lastRelease)
      await lab.mustRun("n1", [earlierLauncher, "backup", join(directory, "last.backup")]);
    writer = new Writer(
      "upgrade",
      kubeconfig,
      nodes.slice(0, 2).map(({ address }) => `${address}:16443`),
      { isFrugal: true },
    ).start();
  });
  after(async () => {
    await writer?.stop();
    await TestLab.down();
    rmSync(directory, { recursive: true, force: true });
  });

  if (earlier.version === "0.4.0")
    test("the commands of both releases name the workloads that the security fixes affect", () =>
      testGuardChecks({ lab, kubectl, directory, earlierLauncher, nextPackage }));

  test("an upgraded node works in a mixed cluster, and can be downgraded without losing its writes", async () => {
    assert.equal(await trivet("n2", "upgrade"), `n2 runs ${version}\n`);
    const [old, upgraded] = ["n1", "n2"].map(
      (node) => new Kubectl(kubectl.kubeconfig, `https://${lab.host(node).address}:16443`),
    ) as [Kubectl, Kubectl];
    await Promise.all([old.apply(...services("old")), upgraded.apply(...services("new"))]);
    await upgraded.ok(["create", "secret", "generic", "new", "--from-literal=by=this release"]);
    const newer = ["run", "a", "--image=a", "--dry-run=server", '--overrides={"spec":{"hostUsers":false}}'];
    assert.match(
      (await upgraded.run(newer)).stderr,
      earlier.version === "0.1.0" ? /^Warning: spec.hostUsers: .* upgrade all nodes first/ : /^$/,
    );
    await assert.rejects(
      upgraded.apply(migration),
      /storageversionmigrations\S* needs Trivet \S+ or later on every node: first upgrade n1, n3/,
    );
    await assert.rejects(
      upgraded.ok(podWithTrustBundle),
      /clusterTrustBundle needs Trivet .* first upgrade n1, n3/,
    );
    // The earlier server must not advertise the group of the upgraded server's APIService.
    assert.doesNotMatch(await old.ok(["get", "--raw", "/apis"]), /storagemigration/);
    const stored = async (server: Kubectl) => ({
      addresses: (await server.ok(["get", "services", "-l", "mixed", "-o", clusterIPs])).split(" "),
      secret: await server.ok(["get", "secret", "new", "-o", "jsonpath={.data.by}"]),
    });
    const written = await stored(upgraded);
    assert.equal(new Set(written.addresses).size, 2 * servicesEach);

    await lab.mustRun("n2", [earlierLauncher, "restart"], { timeoutMs: waitTimeoutMs });
    assert.ok((await upgraded.ok(["get", "--raw", "/version"])).includes(`+trivet.${earlier.version}"`));
    assert.deepEqual(await stored(upgraded), written);
  });

  test("the nodes are upgraded one at a time, and each opens its stored data", async () => {
    assert.equal(await trivet("n2", "upgrade"), `n2 runs ${version}\n`);
    const status = await trivet("n1", "status");
    assert.ok(status.includes(`mixed releases: ${earlier.version} on n1, n3; ${version} on n2`), status);
    if (earlier.version === "0.1.0")
      await assert.rejects(
        trivet("n2", "upgrade", "--cluster"),
        /n1 .*"trivet upgrade" on it\n.*n3 .* on it\n.*n4 .* on it/,
      );
    if (isBefore040)
      await assert.rejects(
        trivet("n2", "settings", "adopt", "daily-backups", "--yes"),
        /upgrade is not finished/,
      );
    if (isBefore040) await assert.rejects(trivet("n2", "rotate-keys", "--yes"), /"n1" is too old/);
    await startPodOnEachNode(kubectl, "under-an-old-leader");
    await trivet("n1", "upgrade");
    await startPodOnEachNode(kubectl, "under-a-new-leader");
    if (isBefore040)
      await assert.rejects(
        trivet("n1", "rotate-keys", "--yes"),
        /(?=.*"n3" is too old)(?=.*"n4" is too old)/s,
      );
    await Promise.all([trivet("n3", "upgrade"), trivet("n4", "upgrade")]);
    assert.match(await trivet("n1", "upgrade", "--cluster"), /n1, n2, n3, n4 run .* already: nothing to do/);
    await kubectl.ok(podWithTrustBundle);
    await kubectl.apply(migration);
    await waitFor("the migration", async () =>
      (await kubectl.ok(["get", "storageversionmigration", "services"])).includes("Succeeded"),
    );
    assert.equal(await kubectl.ok(["get", "service", "old", "-o", clusterIP]), oldAddress);
    assert.equal(
      await kubectl.ok(["get", "ipaddress", oldAddress, "-o", "jsonpath={.spec.parentRef.name}"]),
      "old",
    );
  });

  if (testsNextRelease) {
    test("preflight checks reject a truncated package, and a release that removes an API in use", async () => {
      const half = join(directory, "half.tgz");
      writeFileSync(half, readFileSync(nextPackage).subarray(0, 100_000));
      await assert.rejects(trivet("n1", "upgrade", half), /half.tgz is incomplete or corrupt/);
      const withoutDaemonSets = await changedPackage(nextPackage, "release.json", (text) =>
        text.replace('"apps/v1/daemonsets",', ""),
      );
      await assert.rejects(
        trivet("n1", "upgrade", withoutDaemonSets, "--cluster", "--dry-run"),
        /removes apps\/v1\/daemonsets, which is used by default\/bystander \(written by .*kubectl.*started: \d+$/,
      );
    });

    test("if a node fails to start, it and the already upgraded nodes are rolled back", async () => {
      const crash = 'if (process.argv[2] === "serve") throw new Error("a bug in witnesses");\n';
      const broken = await changedPackage(nextPackage, "src/main/roles/witness.js", (text) => crash + text);
      await assert.rejects(
        trivet("n1", "upgrade", broken, "--cluster"),
        /n[12]: rolling back to .* failed on n4: the node exited: a bug in witnesses; the upgrade was rolled back$/s,
      );
      assert.deepEqual(
        await versions(),
        names.map(() => version),
      );
      assert.deepEqual(
        names.flatMap(installedReleases).filter((name) => name.startsWith(nextVersion)),
        [],
      );
    });

    test("a concurrent upgrade is rejected, and an interrupted upgrade resumes with the same command", async () => {
      const args = ["upgrade", nextVersion, "--cluster", "--release-source", dirname(nextPackage)];
      const pid = await lab.spawn("n1", "upgrade", [launcher, ...args], { once: true });
      await waitFor("the lock", () => kubectl.ok(["-n", "kube-system", "get", "lease", "trivet-upgrade"]));
      await Promise.all(
        ["n1", "n2"].map((node) => assert.rejects(trivet(node, ...args), /another upgrade is running/)),
      );
      for (const node of names)
        await waitFor(`the release on ${node}`, () =>
          installedReleases(node).some((name) => name.startsWith(nextVersion)),
        );
      await waitFor("the witness's move", () => installedReleases("n4").includes("previous"));
      process.kill(pid, "SIGINT");
      await waitFor("the command to exit", () => !existsSync(`/proc/${pid}`));
      assert.match(
        await trivet("n1", "status", "--wait-ready"),
        /^upgrade: to .*, started on n1, is unfinished/m,
      );

      assert.equal(await trivet("n1", ...args), `n1, n2, n3, n4 run ${nextVersion}\n`);
      assert.deepEqual(
        await versions(),
        names.map(() => nextVersion),
      );
      assert.doesNotMatch(await trivet("n1", "status"), /^(upgrade|mixed releases):/m);
      assert.equal(await trivet("n3", "version"), `trivet ${nextVersion}\n`);
    });
  }

  test("no container was restarted, and no write was rejected or lost", async () => {
    assert.deepEqual(writer?.errorResponses, []);
    assert.equal(containers.length, 4);
    assert.deepEqual(await describeContainers(kubectl), containers);
    assert.ok(
      await writer?.stopAndVerify({
        kubeconfig: kubectl.kubeconfig,
        endpoint: `${lab.host("n2").address}:16443`,
      }),
    );
  });

  test("all keys are rotated, and the pods that the earlier release started get new tokens", async () => {
    const cluster = new Cluster(lab);
    const keys = await readKeys(cluster);
    await trivet("n1", "rotate-keys", "--yes", "--immediate");
    await cluster.waitForGeneration(2);
    await assertKeysReplaced(cluster, keys);
    assert.deepEqual(await describeContainers(kubectl), containers);
    assert.equal(
      await kubectl.ok(["get", "secret", "new", "-o", "jsonpath={.data.by}"]),
      btoa("this release"),
    );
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

  test("the newer defaults are adopted only on request, and restart no container", async () => {
    const settings = (...args: string[]) => trivet("n1", "settings", ...args);
    assert.equal(/^daily-backups: off -> on$/m.test(await settings("adopt")), isBefore040);
    assert.equal(await settings("get", "daily-backups"), isBefore040 ? "off\n" : "on\n");
    await settings("adopt", "--yes");
    assert.equal(await settings("get", "daily-backups"), "on\n");
    assert.match(await settings("adopt"), /^there is nothing to adopt$/m);
    assert.deepEqual(await describeContainers(kubectl), containers);
  });

  if (isBefore040)
    test("an upgraded node gets the standard layout only on request, and restarts no container for it", async () => {
      const uid = await kubectl.ok(["get", "pod", "keeper", "-o", "jsonpath={.metadata.uid}"]);
      const readScratch = (pods: string) =>
        lab.mustRun("n3", ["cat", `${pods}/${uid}/volumes/kubernetes.io~empty-dir/scratch/file`]);
      assert.deepEqual(podDirectories(), [uid]);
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
      assert.deepEqual(podDirectories(), await podsOfWorker());
      assert.deepEqual(await describeContainers(kubectl), containers);
    });

  test("PVC data survives the deletion of a pod that the earlier release started", async () => {
    await kubectl.ok(["delete", "pod", "keeper"]);
    assert.equal(
      await lab.mustRun("n3", ["cat", `${volumeDir}/local/file`, `${volumeDir}/hostPath/file`]),
      "kept\nkept\n",
    );
    assert.deepEqual(podDirectories(), await podsOfWorker());
  });

  // Once for a node that began with each layout.
  if (["0.3.0", "0.4.0"].includes(earlier.version))
    test("the node returns to the private layout, and restarts no container for it", async () => {
      const remaining = await describeContainers(kubectl);
      await trivet("n3", "up", "--host-layout", "private");
      await startPodOnEachNode(kubectl, "in-the-private-layout");
      assert.deepEqual(podDirectories(), []);
      assert.deepEqual(await describeContainers(kubectl), remaining);
    });

  // stored-formats.test.ts restores the backups of the other releases.
  if (earlier !== lastRelease) return;

  test("the error names an unreachable node", async () => {
    await lab.stop("n3");
    await assert.rejects(trivet("n1", "upgrade", "--cluster"), /trivet: failed to reach n3 at /);
  });

  test("a backup of the last release is restored by this one", async (t) => {
    await TestLab.down();
    const dataDir = join(directory, "restored");
    t.after(() => run(launcher, ["reset", "--yes", "--data-dir", dataDir]));
    await must(launcher, ["restore", join(directory, "last.backup"), "--data-dir", dataDir]);
    const restored = new Kubectl(join(dataDir, "kubeconfig"));
    assert.equal(
      await restored.ok(["get", "configmap", "old", "-o", "jsonpath={.data.by}"]),
      "the last release",
    );
  });
}
