/** Tests what a planned shutdown hands over, in three guests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import { Database, databaseName } from "../../guests/database.ts";
import { Ledger } from "../../guests/ledger.ts";
import { skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { postgresImage } from "../../harness/postgres.ts";
import { Scenario } from "./scenario.ts";
import { sharedClaims, SharedClients } from "./shared-clients.ts";
import { enableReplication, ObservedVolume } from "./volume.ts";
import type { Pair } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();
const database = new Database(cluster);

const events: Record<string, (pair: Pair, app: Scenario, clients: SharedClients) => Promise<void>> = {
  async "the primary powers off as the leader"({ primary, secondary }, app, clients) {
    const nodeOfUnique = async () =>
      (await cluster.get<Pod>(`/api/v1/namespaces/${app.namespace}/pods/unique-0`)).spec.nodeName;
    assert.equal(await nodeOfUnique(), primary.name);
    await primary.shutDown("poweroff");
    assert.equal((await database.node()).name, secondary.name);
    assert.notEqual(await nodeOfUnique(), primary.name);
    for (const claim of sharedClaims)
      assert.notEqual((await app.waitForStatus(() => true, claim)).primary, primary.name);
    await clients.assertWriting(cluster.running);
  },
  "the secondary reboots": ({ secondary }) => assertKeepsRunning(() => secondary.shutDown("reboot")),
  async "all nodes power off together"() {
    await Promise.all(cluster.guests.map((guest) => guest.shutDown("poweroff")));
  },
  async "the primary reboots without logind"({ primary, secondary }) {
    await primary.must("systemctl mask --runtime --now systemd-logind");
    await primary.shutDown("reboot");
    assert.equal((await database.node()).name, secondary.name);
  },
  "Trivet restarts on the primary": ({ primary }) => assertKeepsRunning(() => primary.must("trivet restart")),
  // As after a cancellation by logind, the node hands over and exits, and systemd starts it again.
  async "the primary's host stays up after all"({ primary, secondary }) {
    await primary.must("kill -PWR $(systemctl show --property=MainPID --value trivet)");
    await waitFor("the pod to move", async () => (await database.node()).name === secondary.name);
  },
};

// One ledger must survive every event, so the steps build on each other.
test("a planned shutdown hands over pods and volumes", { skip }, (t) =>
  cluster.use(async () => {
    await enableReplication(cluster);
    await new Scenario(cluster).run(async (app) => {
      const clients = new SharedClients(cluster, app);
      await startOnLeader(app, clients);
      const volume = await ObservedVolume.of(cluster, databaseName);
      using ledger = await Ledger.start(database, cluster.guests);
      for (const [name, event] of Object.entries(events))
        await t.test(name, async () => {
          for (const claim of sharedClaims) await app.healthy(claim);
          const pair = await volume.waitUntilHealthy();
          const { atMs } = await ledger.waitForWrite();
          await event(pair, app, clients).finally(() =>
            Promise.all(cluster.guests.map((guest) => guest.powerOn())),
          );
          await ledger.waitForWrite();
          console.log(`${name}: writes paused for ${ledger.longestGapMs(atMs)} ms`);
          await cluster.waitUntilReady();
          console.log(`${name}: all ${await ledger.verify()} rows exist`);
        });
      await volume.waitUntilHealthy();
      await database.remove();
    });
  }),
);

/** Makes the Raft leader the primary of all volumes, and runs both StatefulSets there. Every node mounts the shared volumes. */
async function startOnLeader(app: Scenario, clients: SharedClients): Promise<void> {
  const { stdout } = await cluster.guest("n1").run("trivet status --format json");
  const { leader } = (JSON.parse(stdout) as { highAvailability: { leader: string } }).highAvailability;
  const taintOthers = `taint nodes -l kubernetes.io/hostname!=${leader} follower:PreferNoSchedule`;
  await app.kubectl(taintOthers);
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(async () => {
    await app.kubectl(`${taintOthers}-`);
  });
  const labels = { app: "unique" };
  const containers = [{ name: "app", image: postgresImage, command: ["sleep", "86400"] }];
  await app.apply("apps/v1", "StatefulSet", "unique", {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { terminationGracePeriodSeconds: 1, containers } },
  });
  for (const claim of sharedClaims) await app.claim(claim, { accessModes: ["ReadWriteMany"] });
  await clients.start(cluster.guest(leader));
  // Until the leader has published its capacity, the scheduler would choose another node.
  for (const claim of sharedClaims) await app.healthy(claim);
  await database.create({ storageClass: "replicated", size: "256Mi" });
  for (const guest of cluster.guests) if (guest.name !== leader) await clients.start(guest);
  await clients.assertWriting(cluster.guests);
}

async function assertKeepsRunning(work: () => Promise<unknown>): Promise<void> {
  const startTime = () => database.query("SELECT pg_postmaster_start_time()");
  const before = await startTime();
  await work();
  assert.equal(await startTime(), before);
}
