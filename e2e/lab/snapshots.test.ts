/** Tests pausing a whole lab, and its snapshots. `src/lab/snapshots/store.test.ts` covers the fidelity of the copies. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { afterEach, test } from "node:test";
import { statefulSets } from "#kube/kinds/resources.ts";
import { sleep } from "#lib/async/wait.ts";
import { fencingTimes } from "#kube/contracts/fencing.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { openLab } from "#lab/lab.ts";
import { defaultLabDir } from "#lab/names.ts";
import { requireState, saveState } from "#lab/state.ts";
import { realLauncher, skipUnlessRoot, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { ownDisks, TestLab } from "../harness/lab.ts";

afterEach(() => TestLab.down());

test("a lab pauses, and returns to a snapshot with its volumes", { skip: skipUnlessRoot }, async () => {
  const lab = await TestLab.up(1);
  await deployDatabases(lab, 1);
  const before = await containers(lab);
  // Nothing flushes this file.
  await inPod(lab, "echo saved > /data/file");

  await lab.do("pause");
  assert.match(await lab.do("status"), /^n1 .* paused /m);
  assert.match((await lab.kubectl.run(["get", "pods"])).stderr, /the lab is paused/);
  await assert.rejects(lab.do("kill", "n1"), /the lab is paused/);
  await assert.rejects(lab.do("exec", "n1", "true"), /the lab is paused/);
  await assert.rejects(lab.do("snapshot", "../a"), /not a valid snapshot name/);
  await lab.do("snapshot", "one");
  await assert.rejects(lab.do("snapshot", "one"), /already exists/);
  await lab.do("resume");
  assert.deepEqual(await containers(lab), before);

  await inPod(lab, "echo later | tee /data/file /data/other; sync");
  await lab.kubectl.ok(["create", "configmap", "later"]);
  await lab.do("add-node", "--worker");
  await assert.rejects(lab.do("restore", "two"), /there is no snapshot "two"; the lab has one/);
  await lab.do("restore", "one");
  assert.equal(await inPod(lab, "cat /data/file; test ! -e /data/other"), "saved\n");
  assert.match((await lab.kubectl.run(["get", "configmap", "later"])).stderr, /NotFound/);
  assert.deepEqual((await lab.do("status")).match(/^n\d/gm), ["n1"]);
  assert.ok(!existsSync(`${defaultLabDir}/hosts/n2`));

  assert.match(await lab.do("snapshots"), /^one /m);
  await lab.do("pause");
  await lab.do("down");
  assert.ok(!existsSync(defaultLabDir));
});

test(
  "three nodes with fencing survive a long pause, a reboot and an interrupted restore",
  { skip: skipUnlessSlow },
  async () => {
    const lab = await TestLab.up(3, 0, 0, [], ownDisks);
    assert.equal((await lab.exec("n1", "enable", "fencing")).code, 0);
    await deployDatabases(lab, 3);
    await waitFor("every node's promise", () =>
      lab.nodes.every(({ dataDir }) => existsSync(`${dataDir}/fencing`)),
    );
    const before = await containers(lab);
    await inPod(lab, "echo saved > /data/file");
    assert.match((await lab.exec("n2", "pause")).stderr, /only a cluster of one node can be paused/);

    await lab.do("pause");
    // The time is the fault: the pause must outlast every deadline of fencing.
    await sleep(fencingTimes.endedMs + 10_000);
    await lab.do("resume");
    const killed = spawn(realLauncher, ["lab", "snapshot", "one"], { stdio: "ignore" });
    await waitFor(
      "the snapshot's pause",
      async () => (await requireState(defaultLabDir)).pause !== undefined,
    );
    killed.kill("SIGKILL");
    await lab.do("resume");
    await lab.do("snapshot", "one");
    assert.deepEqual(await containers(lab), before);

    await inPod(lab, "echo later > /data/file; sync");
    await lab.do("pause");
    await (await openLab()).powerOffAll();
    await lab.do("resume");
    assert.equal(await inPod(lab, "cat /data/file"), "later\n");

    await (await openLab()).powerOffAll();
    await saveState({ ...(await requireState(defaultLabDir)), restoring: "one" });
    await assert.rejects(lab.do("start", "n1"), /restore of snapshot one is unfinished/);
    await assert.rejects(lab.do("delete-snapshot", "one"), /restore of snapshot one is unfinished/);
    await lab.do("start");
    assert.equal(await inPod(lab, "cat /data/file"), "saved\n");
    assert.deepEqual(Object.keys(await containers(lab)), Object.keys(before));
    await waitFor("high availability", async () => (await lab.status("n1")).highAvailability.enabled);
    assert.equal(readFileSync(`${defaultLabDir}/watchdog.log`, "utf8"), "");
    await lab.do("delete-snapshot", "one");
    assert.equal(await lab.do("snapshots", "--format", "json"), '{"snapshots":[]}\n');
  },
);

async function deployDatabases(lab: TestLab, replicas: number): Promise<void> {
  const labels = { app: "db" };
  const container = {
    name: "main",
    image: demoImage,
    command: ["sleep", "3600"],
    securityContext: { runAsUser: 0 },
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "64Mi" } } };
  await lab.api.apply({
    apiVersion: "apps/v1",
    kind: "StatefulSet",
    metadata: { name: "db" },
    spec: {
      replicas,
      podManagementPolicy: "Parallel",
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [container] } },
      volumeClaimTemplates: [{ metadata: { name: "data" }, spec: claim }],
    },
  });
  await lab.api.waitForRollout(statefulSets, "db");
}

/** Returns the ID of each pod's container, by the pod's UID. */
async function containers(lab: TestLab): Promise<Record<string, string | undefined>> {
  const { items } = await lab.kubectl.json<{ items: Pod[] }>(["get", "pods"]);
  // The status alone could be older than the pause.
  for (const { metadata } of items) await lab.kubectl.ok(["exec", metadata.name, "--", "true"]);
  return Object.fromEntries(
    items.map(({ metadata, status }) => [metadata.uid, status.containerStatuses?.[0]?.containerID]),
  );
}

function inPod(lab: TestLab, script: string): Promise<string> {
  return lab.kubectl.ok(["exec", "db-0", "--", "sh", "-ec", script]);
}
