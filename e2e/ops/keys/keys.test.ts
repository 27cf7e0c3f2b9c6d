/**
 * Tests key rotation and the runbook for lost credentials. The tests share one lab, with three control-plane nodes (n1 to
 * n3), a worker (n4) and a witness (n5). The last ones take it apart.
 */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { Kubectl, waitFor } from "../../harness/harness.ts";
import { ownDisks, TestLab } from "../../harness/lab.ts";
import { Cluster, skipUnlessPrograms } from "./cluster.ts";
import { collectCredentials } from "./credentials.ts";
import { filesWithPrivateKeys, findSecrets } from "./disk-search.ts";
import { interruptRotation } from "./interruptions.ts";
import { readKeys, secretIn } from "./inventory.ts";
import { findAccepted, findListeners } from "./listeners.ts";
import { verifyLockOut } from "./lock-out.ts";
import { rotateUnnoticed, rotateWithout } from "./rotations.ts";
import { followRunbook } from "./runbook.ts";
import { startWorkloads, waitForWorkloads } from "./workloads.ts";

const [worker, witness] = ["n4", "n5"];
let cluster: Cluster;
let directory: string;

describe("a cluster's keys", { skip: skipUnlessPrograms }, () => {
  before(async () => {
    // The lab's hosts can see /var/tmp.
    directory = mkdtempSync("/var/tmp/trivet-keys-");
    cluster = await Cluster.up(3, 1, 1, ["--etcd-api"], ownDisks);
    await cluster.trivet("n1", "enable", "registry");
    // This installs ~/.kube/config.
    for (const node of ["n1", "n2"]) await cluster.trivet(node, "up");
    await startWorkloads(cluster);
  });
  after(() => TestLab.down().finally(() => rmSync(directory, { recursive: true })));

  describe("rotation", rotationTests);
  describe("the runbook", runbookTests);
});

function rotationTests(): void {
  test("a dry run changes nothing", async () => {
    const read = async () => [(await cluster.rotation()).position, await readKeys(cluster)];
    const earlier = await read();
    await cluster.trivet("n1", "rotate-keys", "--yes", "--dry-run");
    assert.deepEqual(await read(), earlier);
  });

  test("a routine rotation replaces every key, and disturbs no write, pod, Service or client-go program", async (t) => {
    const keys = await readKeys(cluster);
    const oldAuthority = `${directory}/ca.crt`;
    copyFileSync(`${cluster.dataDir("n1")}/pki/ca.crt`, oldAuthority);
    await rotateUnnoticed(t, cluster);

    await t.test("every control-plane node backs up the new keys", async () => {
      for (const node of ["n1", "n2", "n3"])
        await waitFor(`a backup on ${node}`, async () =>
          (await cluster.trivet(node, "backups", "list")).includes("scheduled.daily.rotated-"),
        );
    });
    await t.test("the installed kubeconfigs work", async () => {
      for (const node of ["n1", "n2"])
        await new Kubectl(cluster.lab.pathOf(node, "/var/lib/.kube/config")).ok(["get", "nodes"]);
    });
    await t.test("a client that knows only the old CA can still connect", async () => {
      await cluster.kubectl().ok(["get", "nodes", `--certificate-authority=${oldAuthority}`]);
    });
    await t.test("the worker and the witness have no key but their own", async () => {
      const current = await readKeys(cluster);
      const all = { ...current };
      for (const [name, key] of Object.entries(keys)) all[`retired ${name}`] = key;
      assert.deepEqual(Object.keys(findSecrets(diskOf(worker), all)), ["n4 pki/agent.key"]);
      assert.deepEqual(Object.keys(findSecrets(diskOf(witness), all)), ["n5 pki/peer.key"]);
      assert.deepEqual(
        [worker, witness]
          .map(diskOf)
          .flatMap(filesWithPrivateKeys)
          .filter((file) => !/pki\/(agent\.key|peer\.key|issued\.json)$/.test(file)),
        [],
      );
      const onServer = findSecrets(diskOf("n2"), current);
      assert.deepEqual(
        Object.keys(current).filter((name) => name.startsWith("n2 ") && !(name in onServer)),
        [],
      );
    });
  });

  test("the search of the witness's disk finds a key that is in the datastore", async () => {
    const pem = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({
      format: "pem",
      type: "pkcs8",
    });
    await cluster.kubectl().ok(["create", "configmap", "planted", `--from-literal=key=${btoa(pem)}`]);
    await waitFor("the key", () => "planted" in findSecrets(diskOf(witness), { planted: secretIn(pem) }));
    assert.match(filesWithPrivateKeys(diskOf(witness)).join(), /replica/);
  });

  test("a worker, a witness and a control-plane node that were off return automatically", (t) =>
    rotateWithout(t, cluster, [witness, worker, "n3"]));

  test("it completes if all power is cut", async (t) => {
    await interruptRotation(t, cluster, "all power is cut", "retire");
    await waitForWorkloads(cluster);
  });
}

function runbookTests(): void {
  test("a leaked kubeconfig stops working, and other users keep their access", async () => {
    const leaked = [await addUser("alice"), saveKubeconfig("admin", await cluster.trivet("n1", "config"))];
    const bob = await addUser("bob");
    for (const each of leaked) await each.ok(["get", "pods"]);
    await followRunbook(cluster, /kubeconfig/);
    for (const each of leaked)
      await assert.rejects(each.ok(["get", "pods"]), /You must be logged in|"system:anonymous" cannot/);
    await bob.ok(["get", "pods"]);
  });

  test("the keys in a leaked backup stop working", async () => {
    const credentials = await collectCredentials(cluster, "n1");
    await followRunbook(cluster, /backup/);
    assert.deepEqual(await findAccepted(await findListeners(cluster, cluster.nodes()), credentials), []);
  });

  test("a lost machine that keeps running is locked out", async (t) => {
    const { lab } = cluster;
    const credentials = await collectCredentials(cluster, "n3");
    const backup = `${directory}/earlier.backup`;
    await cluster.trivet("n1", "backup", backup);
    await verifyLockOut(t, cluster, "n3", () => followRunbook(cluster, /machine/));

    await t.test("the machine can join again after a reset", async () => {
      await cluster.trivet("n3", "reset", "--yes");
      await cluster.trivet("n3", "join", (await cluster.trivet("n1", "add-node", "--format=short")).trim());
      await cluster.kubectl("n3").ok(["get", "secret", "shop"]);
    });

    /** Returns the command's output, and the lost machine's credentials that the restored cluster accepts. */
    const restoreOn = async (node: string, ...flags: string[]) => {
      const output = await cluster.transcript(node, "restore", backup, "--yes", ...flags);
      await cluster.kubectl(node).ok(["get", "secret", "shop"]);
      const accepted = await findAccepted(await findListeners(cluster, [node]), credentials);
      return { output, accepted: accepted.map(({ name }) => name) };
    };
    for (const node of ["n3", worker, witness]) await lab.kill(node);
    await t.test("an earlier backup restores, and says what it revives", async () => {
      const { output, accepted } = await restoreOn("n2");
      assert.match(
        output,
        /the backup revives:\s+retired keys: generation \d.*\s+earlier machines with the names: n3\n/,
      );
      assert.ok(accepted.includes("pki/admin"));
    });
    await lab.kill("n2");
    await t.test("with --new-keys, it revives nothing", async () => {
      assert.deepEqual((await restoreOn("n1", "--new-keys")).accepted, []);
    });
  });
}

function diskOf(node: string): string {
  return cluster.lab.pathOf(node, "/");
}

async function addUser(name: string): Promise<Kubectl> {
  return saveKubeconfig(name, await cluster.trivet("n1", "users", "add", name, "--role", "view"));
}

function saveKubeconfig(name: string, text: string): Kubectl {
  writeFileSync(`${directory}/${name}`, text, { mode: 0o600 });
  return new Kubectl(`${directory}/${name}`);
}
