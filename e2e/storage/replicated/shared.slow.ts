/** Tests shared volumes in three guests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import type { Guest } from "../../guests/guest.ts";
import { heal, partition } from "../../guests/network.ts";
import { skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { postgresImage } from "../../harness/postgres.ts";
import { Scenario } from "./scenario.ts";
import { sharedClaims, SharedClients } from "./shared-clients.ts";
import { enableReplication } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();

// The same pods and one lock must survive every fault, so the steps build on each other.
test("shared volumes keep their writes and locks when the primary changes", { skip }, () =>
  cluster.use(async () => {
    await enableReplication(cluster);
    await new Scenario(cluster).run(async (app) => {
      const clients = new SharedClients(cluster, app);
      await step("mounting on all nodes", async () => {
        for (const name of sharedClaims) await app.claim(name, { accessModes: ["ReadWriteMany"] });
        await clients.start(cluster.guest("n1"));
        for (const name of sharedClaims) await app.healthy(name);
        for (const guest of cluster.guests.slice(1)) await clients.start(guest);
        await clients.assertWriting(cluster.guests);
      });
      await step("connecting from pods", () => assertPortsClosed(app, clients));
      await surviveFaults(app, clients);
      await step("deleting the volumes", () => deleteVolumes(app));
    });
  }),
);

test("a node without a copy mounts a ReadOnlyMany volume read-only", { skip }, () =>
  cluster.use(async () => {
    await enableReplication(cluster);
    await new Scenario(cluster).run(async (app) => {
      await app.start({ accessModes: ["ReadOnlyMany"] });
      const { third } = await app.healthy();
      const command = ["sh", "-c", "cat /data/file; touch /data/new 2>&1; echo done"];
      const volumeMounts = [{ name: "data", mountPath: "/data" }];
      await app.apply("v1", "Pod", "reader", {
        restartPolicy: "Never",
        nodeSelector: { "kubernetes.io/hostname": third.name },
        securityContext: { runAsUser: 0 },
        containers: [{ name: "app", image: postgresImage, command, volumeMounts }],
        volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data", readOnly: true } }],
      });
      await waitFor("the reader", async () => (await app.kubectl("logs reader")).includes("done"));
      assert.match(await app.kubectl("logs reader"), /^first\n.*Read-only file system/);
    });
  }),
);

async function step(name: string, work: () => Promise<void>): Promise<void> {
  console.log(`${new Date().toISOString()} ${name}`);
  await work();
}

async function assertPortsClosed(app: Scenario, clients: SharedClients): Promise<void> {
  const { primary, third } = await app.healthy();
  // DRBD listens only while it waits for its peer, so the test opens a socket on its last port.
  const [kubeletPort, drbdPort, exportPort] = [10250, 19455, 19456];
  const unit = `listener-${app.namespace}`;
  await primary.must(
    `systemd-run --collect --unit=${unit} --socket-property=ListenStream=${drbdPort} sleep infinity`,
  );
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(async () => {
    await primary.run(`systemctl stop ${unit}.socket ${unit}.service`);
  });
  const ports = [kubeletPort, drbdPort, exportPort].map((port) => ({ name: `p${port}`, port }));
  await app.apply("v1", "Service", "primary", { ports });
  await cluster.apply({
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      name: "primary",
      namespace: app.namespace,
      labels: { "kubernetes.io/service-name": "primary" },
    },
    addressType: "IPv4",
    endpoints: [{ addresses: [primary.address] }],
    ports,
  });
  const hosts = [
    primary.address,
    (await app.kubectl("get service primary -o jsonpath={.spec.clusterIP}")).trim(),
  ];
  const probes = hosts.flatMap((host) =>
    ports.map(({ port }) => `(nc -w 4 ${host} ${port} -e true && echo ${port}) &`),
  );
  for (const guest of [primary, third]) {
    await waitFor("the Service", () =>
      clients.shell(guest, `nc -w 4 ${hosts[1]} ${kubeletPort} -e true; echo open`),
    );
    assert.equal(await clients.shell(guest, `${probes.join("\n")} wait`), `${kubeletPort}\n${kubeletPort}`);
  }
}

async function surviveFaults(app: Scenario, clients: SharedClients): Promise<void> {
  const { secondary: contender, third: holder } = await app.healthy();
  await using _lock = await clients.holdLock(holder);
  await waitFor("the lock", () => clients.isLocked(contender));
  const without = (lost: Guest): Guest[] => cluster.guests.filter(({ name }) => name !== lost.name);
  const survive = (name: string, fault: (primary: Guest) => Promise<void>): Promise<void> =>
    step(name, async () => {
      await app.healthy("other");
      const { primary, secondary } = await app.healthy();
      await fault(primary);
      await clients.assertWriting(cluster.running);
      assert.ok(await clients.isLocked(secondary), "the lock was lost");
    });
  async function waitForTakeover(old: Guest): Promise<void> {
    for (const name of sharedClaims) await app.waitForStatus(({ primary }) => primary !== old.name, name);
  }

  await survive("cordoning the primary", async (primary) => {
    await app.kubectl(`cordon ${primary.name}`);
    await waitForTakeover(primary);
    await app.kubectl(`uncordon ${primary.name}`);
  });
  await survive("restarting Trivet on the primary", async (primary) => {
    await primary.must("systemctl restart trivet");
    await cluster.waitUntilReady();
  });
  // The isolated node's own pod has a frozen write, which it must repeat on the new primary.
  await survive("isolating the primary", async (primary) => {
    await partition(primary.name);
    await waitForTakeover(primary)
      .then(() => clients.assertWriting(without(primary)))
      .finally(heal);
    await cluster.waitUntilReady();
  });
  await survive("cutting the primary's power", async (primary) => {
    await primary.cutPower();
    await waitForTakeover(primary);
  });
}

async function deleteVolumes(app: Scenario): Promise<void> {
  const ids = await Promise.all(sharedClaims.map((name) => app.volumeId(name)));
  await Promise.all(cluster.guests.map((guest) => guest.powerOn()));
  await app.kubectl("delete pods,pvc --all --wait=false");
  const leftovers =
    "{ cat /proc/mounts; ps -e; ip link; nft list tables; } | grep -E 'trivet-(nfs|shared)|nfsdcld'";
  for (const guest of cluster.guests)
    await waitFor(`${guest.name} to stop sharing`, () => guest.must(`! ${leftovers}`));
  await waitFor(
    "the PVs to be deleted",
    async () => (await app.kubectl(`get pv ${ids.join(" ")} --ignore-not-found`)) === "",
  );
}
