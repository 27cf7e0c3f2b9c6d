/** Tests a backup while a node is down, recovery from a lost quorum, and a restore on a new host. */
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, statSync, truncateSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { configMaps, endpoints, nodes } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { hasKubectl, Kubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const backup = "/var/lib/trivet/cluster.backup";

describe("recovery", { skip }, () => {
  let lab: TestLab;
  /** A list's resourceVersion from before the restore. */
  let oldResourceVersion = "";

  before(async () => {
    lab = await TestLab.up(3);
  });

  after(async () => {
    await TestLab.down();
  });

  test("a backup taken while a node is down is complete, has mode 0600 and never overwrites a file", async () => {
    await lab.kubectl.ok(["create", "configmap", "kept", "--from-literal=a=1"]);
    await lab.kubectl.ok(["create", "secret", "generic", "kept", "--from-literal=a=1"]);
    await lab.do("kill", "n3");
    await waitFor("a leader", async () => (await lab.leader(["n3"])) || undefined);
    const rotated = await lab.exec("n2", "encryption", "rotate");
    assert.match(rotated.stdout, /^held by: +n1, n2, n3$/m, rotated.stderr);
    const taken = await lab.exec("n2", "backup", backup);
    assert.equal(taken.code, 0, taken.stderr);
    assert.match(taken.stdout, /integrity verified/);
    const file = `${lab.node("n2").dataDir}/cluster.backup`;
    assert.equal(statSync(file).mode & 0o777, 0o600);
    assert.match((await lab.exec("n2", "backup", backup)).stderr, /exists/);
    assert.equal((await lab.exec("n2", "backup", backup, "--verify")).code, 0);
    copyFileSync(file, `${file}.cut`);
    truncateSync(`${file}.cut`, statSync(file).size - 10);
    const cut = await lab.exec("n2", "restore", `${backup}.cut`, "--yes");
    assert.equal(cut.code, 1);
    assert.match(cut.stderr, /truncated after \d+ bytes/);
    // The failed restore did not disturb the running node.
    assert.equal((await lab.status("n2")).ready, true);
    oldResourceVersion = JSON.parse(await lab.api.text("/api/v1/configmaps")).metadata.resourceVersion;
    await lab.api.delete(configMaps, "kept");
    await lab.kubectl.ok(["create", "configmap", "later", "--from-literal=a=2"]);
    await lab.do("start", "n3");
    await waitFor("three voters", async () => (await online(lab, "n1")) === 3 || undefined);
  });

  test("after two of three nodes are lost, recover continues with the survivor, and the others rejoin automatically", async () => {
    const early = await lab.exec("n1", "recover", "--yes");
    assert.equal(early.code, 1);
    assert.match(early.stderr, /nothing to recover/);
    await lab.do("kill", "n2");
    await lab.do("kill", "n3");
    await waitFor("the loss to show", async () =>
      (await lab.status("n1")).highAvailability.failuresToQuorumLoss < 0 ? true : undefined,
    );
    lab.useApiServer("n1");
    const dry = await lab.exec("n1", "recover", "--dry-run");
    assert.equal(dry.code, 0, dry.stderr);
    assert.match(dry.stdout, /n2 {2}unreachable/);
    assert.match(dry.stdout, /nothing was changed/);
    const refused = await lab.exec("n1", "recover");
    assert.match(refused.stderr, /--yes/);
    const no = await lab.execInTerminal("n1", "n\n", "recover");
    assert.match(
      no.stdout,
      /discards writes that exist only on n2, n3: make sure that these nodes are powered off\. Continue\? \[y\/N\]/,
    );
    assert.match(no.stdout, /nothing was changed/);
    assert.equal(no.code, 1);
    const done = await lab.execInTerminal("n1", "y\n", "recover");
    assert.equal(done.code, 0, done.stdout);
    const { name } = JSON.parse(await lab.kubectl.ok(["get", "configmap", "later", "-o", "json"])).metadata;
    assert.equal(name, "later");
    await lab.kubectl.ok(["create", "configmap", "alone", "--from-literal=a=3"]);
    await lab.do("start", "n2");
    await lab.do("start", "n3");
    await waitFor("three voters again", async () =>
      (await voters(lab, "n1")) === 3 && (await online(lab, "n1")) === 3 ? true : undefined,
    );
    lab.useApiServer("n3");
    await lab.api.waitFor(configMaps, "alone", "n3 to serve the recovered state", () => true);
    assert.equal((await lab.api.list(nodes)).length, 3, "the returning nodes keep their Node objects");
  });

  test("all nodes change their addresses at the same time and reconnect", async () => {
    const moved = new Map(
      lab.nodes.map(({ name, address }) => [name, address.replace(/\d+$/, (n) => `1${n}`)]),
    );
    for (const { name } of lab.nodes) await lab.do("stop", name);
    for (const { name, address } of lab.nodes) {
      const [{ ifname } = { ifname: "" }] = JSON.parse(
        await lab.do("exec", name, "--", "ip", "-json", "addr", "show", "to", address),
      ) as { ifname: string }[];
      // Delete first: removing a device's primary address also removes its other addresses in that subnet.
      await lab.do("exec", name, "--", "ip", "addr", "del", `${address}/24`, "dev", ifname);
      await lab.do("exec", name, "--", "ip", "addr", "add", `${moved.get(name)}/24`, "dev", ifname);
    }
    const peers = [...moved].map(([name, address]) => `${name}=${address}`).join(",");
    const started = await Promise.all(
      [...moved].map(([name, address]) => lab.exec(name, "start", "--address", address, "--peers", peers)),
    );
    for (const { code, stderr } of started) assert.equal(code, 0, stderr);
    for (const node of lab.nodes) node.address = moved.get(node.name) ?? "";
    await waitFor("three voters at their new addresses", async () => {
      const { members } = (await lab.status("n2")).highAvailability;
      return members.every(
        ({ name, address, apiAddress, role, online: alive }) =>
          alive &&
          role === "voter" &&
          address === `${moved.get(name)}:19001` &&
          apiAddress === `${moved.get(name)}:16443`,
      );
    });
    // Both the serving certificate and the Node objects have the new address.
    lab.useApiServer("n2");
    await lab.api.waitForList(nodes, {}, "the nodes' addresses", (all) =>
      all.every(({ metadata, status }) =>
        status.addresses?.some(
          ({ type, address }) => type === "InternalIP" && address === moved.get(metadata.name),
        ),
      ),
    );
    await lab.api.waitFor(endpoints, "kubernetes", "the new addresses", ({ subsets = [] }) => {
      const found = subsets.flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip));
      return found.toSorted().join() === [...moved.values()].toSorted().join();
    });
  });

  test("without systemd, a killed node restarts automatically, and a stopped node stays stopped", async () => {
    const pidOf = (name: string): number =>
      (JSON.parse(readFileSync(`${lab.node(name).dataDir}/trivet.pid`, "utf8")) as { pid: number }).pid;
    const first = pidOf("n2");
    await lab.do("exec", "n2", "--", "kill", "-9", String(first));
    await waitFor("n2 to serve again", async () => pidOf("n2") !== first && (await lab.status("n2")).ready);
    const { restarts } = await lab.status("n2");
    assert.deepEqual([restarts?.count, restarts?.exitCode], [1, 137]);
    const supervisors = () =>
      lab.do("exec", "n2", "--", "sh", "-c", "grep -sl 'supervise[.]sh' /proc/[0-9]*/cmdline || :");
    assert.notEqual(await supervisors(), "");
    assert.equal((await lab.exec("n2", "stop")).code, 0);
    assert.equal(await supervisors(), "", "no process is left that could restart the node");
    const stopped = await lab.exec("n2", "status");
    assert.match(stopped.stdout, /the node is not running/);
    assert.equal((await lab.exec("n2", "start")).code, 0);
  });

  test("a restore on a new host keeps the objects and certificates, and expires old resourceVersions", async () => {
    const file = `${lab.node("n3").dataDir}/cluster.backup`;
    assert.equal((await lab.exec("n3", "stop")).code, 0);
    const reset = await lab.exec("n3", "reset", "--yes");
    assert.equal(reset.code, 0, reset.stderr);
    const { address } = lab.node("n3");
    const kept = await lab.exec("n3", "status");
    assert.notEqual(kept.code, 0);
    copyFileSync(`${lab.node("n2").dataDir}/cluster.backup`, file.replace("/trivet/", "/"));
    const restored = await lab.exec(
      "n3",
      "restore",
      "/var/lib/cluster.backup",
      "--name",
      "n9",
      "--address",
      address,
    );
    assert.equal(restored.code, 0, restored.stderr);
    const kubectl = new Kubectl(lab.kubeconfig, `https://${address}:16443`);
    await kubectl.ok(["get", "configmap,secret", "kept"]);
    assert.notEqual((await kubectl.run(["get", "configmap", "later"])).code, 0);
    const watch = await kubectl.run([
      "get",
      "--raw",
      `/api/v1/configmaps?watch=1&resourceVersion=${oldResourceVersion}`,
    ]);
    assert.match(watch.stdout + watch.stderr, /410|too old|Expired|Gone/);
    await kubectl.ok(["create", "configmap", "new", "--from-literal=a=4"]);
    const status = await lab.status("n3");
    assert.deepEqual(
      status.highAvailability.members.map(({ name }) => name),
      ["n9"],
    );
    assert.equal((await lab.exec("n3", "stop")).code, 0);
  });
});

async function voters(lab: TestLab, node: string): Promise<number> {
  const { members } = (await lab.status(node)).highAvailability;
  return members.filter(({ role }) => role === "voter").length;
}

async function online(lab: TestLab, node: string): Promise<number> {
  const { members } = (await lab.status(node)).highAvailability;
  return members.filter((each) => each.online).length;
}
