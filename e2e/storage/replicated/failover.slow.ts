/** Tests failover from a node whose watchdog belongs to systemd, and from one without a watchdog, in three guests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fencingTimes } from "#kube/contracts/fencing.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { localClassFields } from "#storage/local/plan/setup.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import { Database, databaseName } from "../../guests/database.ts";
import type { Guest } from "../../guests/guest.ts";
import { Ledger } from "../../guests/ledger.ts";
import { heal, partition } from "../../guests/network.ts";
import { skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { enableReplication, ObservedVolume } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();
const database = new Database(cluster);
const className = "failover-test";
const systemdSetting = "/etc/systemd/system.conf.d/40-watchdog.conf";
const noRestart = "/run/systemd/system/trivet.service.d/no-restart.conf";

test("a node borrows systemd's watchdog, which resets it before its pod moves", { skip }, () =>
  withDatabase(async (volume, ledger) => {
    const { primary } = await volume.waitUntilHealthy();
    try {
      await primary.must(`systemctl stop trivet; mkdir -p $(dirname ${systemdSetting} ${noRestart})
        printf '[Manager]\\nRuntimeWatchdogSec=2m\\n' >${systemdSetting}; sync ${systemdSetting}
        printf '[Service]\\nRestart=no\\n' >${noRestart}; systemctl daemon-reload`);
      await waitForWatchdog(primary, /^systemd active 120$/);
      await primary.must("systemctl start trivet");
      await waitForWatchdog(primary, /^other active 1[0-5]$/);
      await waitForFailoverStatus(/True Fencing/);

      const { resets } = primary;
      const startMs = Date.now();
      await partition(primary.name);
      await primary.must("systemctl kill --kill-who=main --signal=KILL trivet; systemctl daemon-reexec");
      await waitFor("the reset", () => primary.resets > resets);
      assert.ok(Date.now() - startMs < fencingTimes.endedMs, "the reset came after the deadline");
      assert.notEqual((await ledger.waitForWrite()).address, primary.address);
      console.log(`with a borrowed watchdog, writes stopped for ${ledger.longestGapMs(startMs)} ms`);

      // The node borrows the device again after its boot, and has no pod to fence once it has removed the old one.
      await heal();
      await cluster.waitUntilReady();
      await volume.waitUntilHealthy();
      await waitForWatchdog(primary, /^other active 60$/);
      await primary.must("systemctl kill --kill-who=main --signal=KILL trivet");
      await waitForWatchdog(primary, /^other inactive/);
      await waitForWatchdog(primary, /^other active 60$/);
      await primary.must("systemctl stop trivet");
      await waitForWatchdog(primary, /^systemd active 120$/);
    } finally {
      await primary.must(
        `rm -f ${systemdSetting} ${noRestart}; systemctl daemon-reload; systemctl start trivet`,
      );
    }
  }),
);

test("without a watchdog, a volume fails over only if its class opts in", { skip }, () =>
  withDatabase(async (volume, ledger) => {
    const { primary, secondary } = await volume.waitUntilHealthy();
    try {
      await primary.must("systemctl stop trivet; mv /dev/watchdog0 /dev/hidden; systemctl start trivet");
      await waitForFailoverStatus(/False NoFencing .*watchdog/);
      const { code, stdout, stderr } = await secondary.run("trivet enable replicated-storage");
      assert.match(`${code} ${stdout}${stderr}`, /^1 .*volumes on that node cannot fail over/s);
      await replaceClass("fast");
      await waitForFailoverStatus(/True Fast/);

      const startMs = Date.now();
      await partition(primary.name);
      assert.equal((await ledger.waitForWrite()).address, secondary.address);
      console.log(`with fast failover, writes stopped for ${ledger.longestGapMs(startMs)} ms`);
      await waitFor("the old pod to be killed", () => primary.must("! pgrep --exact postgres"));
      console.log(`the isolated pod had stopped after ${Date.now() - startMs} ms`);
      await heal();
      await volume.waitUntilHealthy();
    } finally {
      await primary.must("mv /dev/hidden /dev/watchdog0");
    }
  }),
);

/** Afterwards, the database must have every acknowledged row. */
function withDatabase(work: (volume: ObservedVolume, ledger: Ledger) => Promise<void>): Promise<void> {
  return cluster.use(async () => {
    await enableReplication(cluster);
    await replaceClass("fenced");
    try {
      await database.create({ storageClass: className, size: "256Mi" });
      using ledger = await Ledger.start(database, cluster.guests);
      await work(await ObservedVolume.of(cluster, databaseName), ledger);
      console.log(`the database has all ${await ledger.verify()} acknowledged rows`);
    } catch (error) {
      console.log(`${String(error)}\ndiagnostics: ${await cluster.collectDiagnostics()}`);
      throw error;
    } finally {
      await heal();
      await database.remove();
      await cluster.kubectl(["delete", "storageclass", className]);
    }
  });
}

async function replaceClass(failover: string): Promise<void> {
  await cluster.kubectl(["delete", "--ignore-not-found", "storageclass", className]);
  await cluster.apply({
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name: className },
    ...localClassFields,
    parameters: { replicas: "2", failover },
  });
}

/** `expected` matches "STATUS REASON MESSAGE". */
async function waitForFailoverStatus(expected: RegExp): Promise<void> {
  const name = await cluster.kubectl(["get", "pvc", databaseName, "-o", "jsonpath={.spec.volumeName}"]);
  const format = `jsonpath={.status.conditions[?(@.type=="FailoverReady")]['status','reason','message']}`;
  await waitFor("the failover status", async () => {
    assert.match(await cluster.kubectl(["get", "replicatedvolume", name.trim(), "-o", format]), expected);
    return true;
  });
}

/** `expected` matches "HOLDER STATE TIMEOUT". */
async function waitForWatchdog(guest: Guest, expected: RegExp): Promise<void> {
  const command = `cd /sys/class/watchdog/watchdog0
    echo $(ls -l /proc/1/fd | grep -q /dev/watchdog && echo systemd || echo other) $(cat state timeout)`;
  await waitFor(`the watchdog of ${guest.name}`, async () => {
    assert.match(await guest.must(command), expected);
    return true;
  });
}
