/** Tests how voter, standby and spare roles are assigned as a cluster grows and as nodes fail. */
import { after, describe, test } from "node:test";
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { openLab } from "#lab/lab.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { hasKubectl, skipUnlessSlow, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import type { DrillReport } from "#ops/recovery/drill.ts";
import { TestLab } from "../harness/lab.ts";
import { filesWith } from "../harness/on-disk.ts";
import { Writer } from "../harness/writer.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const slow = { skip: skipUnlessSlow };

async function roles(lab: TestLab, from: string): Promise<Record<string, string>> {
  const { members } = (await lab.status(from)).highAvailability;
  return Object.fromEntries(members.map((each) => [each.name, each.role]));
}

function count(all: Record<string, string>, role: string): number {
  return Object.values(all).filter((each) => each === role).length;
}

describe("roles", { skip }, () => {
  /** The first two tests share one lab. */
  let lab: TestLab;
  after(() => TestLab.down());

  test("two nodes: the second holds a full copy", async () => {
    lab = await TestLab.up(2);
    await waitFor("one voter and one standby", async () => {
      const all = await roles(lab, "n1");
      return count(all, "voter") === 1 && count(all, "standby") === 1;
    });
    await lab.kubectl.ok(["create", "configmap", "copy", "--from-literal=a=b"]);
    await waitFor("the standby has everything", async () => {
      const status = await lab.status("n1");
      return status.highAvailability.members.every((each) => each.lagEntries >= 0 && each.lagEntries < 50);
    });
    const read = await lab.exec("n2", "kubectl", "get", "configmap", "copy", "-o", "jsonpath={.data.a}");
    assert.equal(read.stdout, "b");
    assert.equal((await lab.status("n1")).highAvailability.enabled, false);
    const refused = await lab.exec("n1", "drill", "--yes");
    assert.notEqual(refused.code, 0);
    assert.match(refused.stderr, /not highly available/);
    const advice = await lab.exec("n1", "status");
    assert.match(advice.stdout, /add-node --witness/);

    // The only voter hands over to its standby before it stops.
    await lab.do("stop", "n1");
    lab.useApiServer("n2");
    await waitFor("n2 leads alone", async () => (await lab.status("n2")).highAvailability.leader === "n2");
    await lab.kubectl.ok(["create", "configmap", "while-n1-is-stopped"]);
    await lab.do("start", "n1");
    await waitFor("n1 is the standby", async () => {
      const { members } = (await lab.status("n2")).highAvailability;
      return members.some((each) => each.name === "n1" && each.role === "standby" && each.online);
    });
  });

  test("two nodes and a witness survive the loss of either node; a drill proves it", async (t) => {
    await lab.do("add-node", "--witness");
    await waitFor("three voters", async () => count(await roles(lab, "n1"), "voter") === 3);
    const witness = await lab.status("n3");
    assert.equal(witness.ready, true);
    const renewed = await lab.exec("n3", "certs", "--renew");
    assert.equal(renewed.code, 0, renewed.stderr);
    assert.equal(witness.highAvailability.members.find((each) => each.name === "n3")?.witness, true);
    await lab.kubectl.ok([
      "create",
      "secret",
      "generic",
      "door",
      "--from-literal=password=not-for-witnesses",
    ]);
    const dataDir = (await openLab()).pathOf("n3", "/var/lib/trivet");
    await waitFor(
      "the witness's copy",
      () => filesWith(dataDir, "/registry/secrets/default/door").length > 0,
    );
    assert.deepEqual(filesWith(dataDir, "not-for-witnesses"), []);
    assert.deepEqual(
      readdirSync(`${dataDir}/pki`).filter((name) => name.includes("encryption")),
      [],
    );
    const leader = await lab.leader();
    const other = leader === "n1" ? "n2" : "n1";

    await waitFor("high availability", async () => (await lab.status(other)).highAvailability.enabled);
    const drill = await lab.exec(other, "drill", "--yes", "--outage", "10", "--format", "json");
    assert.equal(drill.code, 0, drill.stderr);
    const report = JSON.parse(drill.stdout) as DrillReport;
    t.diagnostic(JSON.stringify(report));
    assert.deepEqual([report.oldLeader, report.newLeader], [leader, other]);
    assert.ok((report.nodes.find((each) => each.node === other)?.longestGapMs ?? Infinity) < 10_000);

    await lab.do("kill", other);
    lab.useApiServer(leader);
    await waitFor("the other node leads", async () => (await lab.leader([other])) === leader);
    await lab.kubectl.ok(["create", "configmap", "with-the-witness"]);
    await lab.do("start", other);
    await waitFor(
      "all are back",
      async () => (await lab.status(leader)).highAvailability.failuresToQuorumLoss === 1,
    );
  });

  test("four nodes: the standby replaces a dead voter, which returns as a standby", async (t) => {
    lab = await TestLab.up(4);
    const all = await waitFor("three voters and a standby", async () => {
      const seen = await roles(lab, "n1");
      return count(seen, "voter") === 3 && count(seen, "standby") === 1 && seen;
    });
    const leader = await lab.leader();
    const standby = Object.keys(all).find((name) => all[name] === "standby") ?? "";
    const victim = Object.keys(all).find((name) => all[name] === "voter" && name !== leader) ?? "";
    const writer = new Writer("swap", lab.kubeconfig, lab.endpoints()).start();
    await waitFor("writes", () => writer.count > 20);
    t.after(() => writer.stop());
    lab.useApiServer(leader);
    const killedAtMs = Date.now();
    await lab.do("kill", victim);
    await waitFor("the standby is a voter", async () => (await roles(lab, leader))[standby] === "voter");
    t.diagnostic(`promoted ${Date.now() - killedAtMs} ms after the kill began`);
    const { highAvailability } = await lab.status(leader);
    assert.match(
      JSON.stringify(highAvailability.decisions),
      new RegExp(standby),
      "status explains the change",
    );
    await lab.api.waitForEvent(new RegExp(` VoterReplaced node/${victim} `));
    await lab.do("start", victim);
    await waitFor("the victim is a standby", async () => (await roles(lab, leader))[victim] === "standby");
    await writer.stopAndVerify({ kubeconfig: lab.kubeconfig, endpoint: lab.endpoints([victim])[0] ?? "" });
  });

  test("eight nodes: three voters, three standbys, two spares that serve their own API", slow, async () => {
    lab = await TestLab.up(8);
    const all = await waitFor("3 voters, 3 standbys, 2 spares", async () => {
      const seen = await roles(lab, "n1");
      return count(seen, "voter") === 3 && count(seen, "standby") === 3 && count(seen, "spare") === 2 && seen;
    });
    const spare = Object.keys(all).find((name) => all[name] === "spare") ?? "";
    const created = await lab.exec(spare, "kubectl", "create", "configmap", "from-a-spare");
    assert.equal(created.code, 0, created.stderr);
    await lab.kubectl.ok(["get", "configmap", "from-a-spare"]);
  });
});
