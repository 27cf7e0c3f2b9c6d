/** Tests write-through, a flush during a freeze, the takeover after a site outage, and disk errors without a quorum. */
import assert from "node:assert/strict";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import { findCondition } from "#control-plane/controllers/conditions.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import type { Guest } from "../../guests/guest.ts";
import { must, skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { Scenario } from "./scenario.ts";
import { enableReplication, replicatedClass } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();
const writes = 200;
const syncs = 20;
const drbdsetup =
  "$(ls {,/var/lib/trivet/replication/package}{,/usr}/lib/drbd/drbdsetup-84 2>/dev/null | head -1)";
const isFrozen = `${drbdsetup} events2 --now all | grep suspended:fencing`;
const writeBlocks = (path: string) =>
  `dd if=/dev/zero of=${path} bs=4k count=${writes} oflag=direct conv=notrunc`;
const directoryOf = async (app: Scenario) => `/var/lib/trivet/storage/${await app.volumeId()}`;
const loopOf = (directory: string) => `$(losetup -nO NAME --associated ${directory}/image)`;
/** A shell expression for the number of flushes that a block device has completed. */
const flushesOf = (device: string) => `$(awk '{ print $16 }' /sys/block/$(basename ${device})/stat)`;

for (const fileSystem of ["ext4", "xfs", "btrfs"])
  test(
    `this machine's kernel flushes each write to a write-through image on ${fileSystem}`,
    { skip: skipUnlessRoot },
    async (t) => {
      using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-flushes-"));
      const script = `cd ${directory.path}; truncate --size 300M disk; mkfs.${fileSystem} -q disk >&2
      mount --mkdir -o loop disk host; disk=$(findmnt -no SOURCE host)
      touch host/image; [ ${fileSystem} != btrfs ] || chattr +C host/image; fallocate --length 8M host/image
      loop=$(losetup --find --show --direct-io=on host/image); trap 'losetup --detach $loop' EXIT
      for attribute in +S +S -S; do
        chattr $attribute host/image; before=${flushesOf("$disk")}
        ${writeBlocks("$loop")}; echo $((${flushesOf("$disk")} - before))
      done`;
      const output = await must("unshare", ["--mount", "bash", "-ec", script]);
      const [first = NaN, overwritten = NaN, without = NaN] = output.split("\n").map(Number);
      t.diagnostic(JSON.stringify({ writes, first, overwritten, without }));
      assert.ok(first >= writes && overwritten >= writes && without < writes / 10);
    },
  );

test("a write-through volume survives a disk error and a site outage", { skip }, (t) =>
  withVolume(async (app, directory) => {
    await t.test("both disks flush each write", (each) => checkFlushes(each, app, directory));
    await t.test("an fsync that overlaps a freeze returns", () => checkFreezeDuringFlush(app, directory));
    await t.test("a disk error stops acknowledgements without a quorum", () =>
      checkDiskErrors(app, directory),
    );
    await t.test("the secondary takes over if the primary stays off", () => checkSiteOutage(app));
  }),
);

test("a volume passes its flushes on once write-through is turned off", { skip }, () =>
  withVolume(async (app, directory) => {
    assert.ok((await countPassedFlushes(app, "/data/file")) < syncs / 2);
    const { secondary } = await app.healthy();
    const patch = '{"spec":{"writeThrough":false}}';
    await app.kubectl(`patch replicatedvolume ${basename(directory)} --type merge --patch ${patch}`);
    // The change takes effect when the copies next connect.
    await secondary.cutPower();
    await app.waitForStatus(({ current }) => current.length === 1);
    await secondary.powerOn();
    assert.ok((await countPassedFlushes(app, "/data/file")) >= syncs);
  }),
);

test("a write-through block volume passes its flushes on", { skip }, () =>
  withVolume(async (app) => assert.ok((await countPassedFlushes(app, "/dev/data")) >= syncs), {
    isBlock: true,
  }),
);

/** Returns the number of flushes that reach the primary's image while the pod syncs a file repeatedly. */
async function countPassedFlushes(app: Scenario, path: string): Promise<number> {
  const { primary } = await app.healthy();
  const loop = loopOf(await directoryOf(app));
  const count = async () => Number(await primary.must(`echo ${flushesOf(loop)}`));
  const before = await count();
  await app.shell(`for i in $(seq ${syncs}); do echo $i | dd of=${path} conv=notrunc,fsync; done`);
  return (await count()) - before;
}

async function checkFlushes(t: TestContext, app: Scenario, directory: string): Promise<void> {
  const { primary, secondary } = await app.healthy();
  // The flushes that DRBD requests do not count, because it does not wait for the peer's.
  const loop = loopOf(directory);
  const count = async (guest: Guest) =>
    Number(await guest.must(`echo $((${flushesOf("ubda")} - ${flushesOf(loop)}))`));
  const before = new Map([
    [primary, await count(primary)],
    [secondary, await count(secondary)],
  ]);
  await primary.must(writeBlocks(`${directory}/mount/blocks`));
  for (const [guest, earlier] of before) {
    const flushes = (await count(guest)) - earlier;
    t.diagnostic(`${guest.name}: ${flushes} flushes for ${writes} writes`);
    assert.ok(flushes >= writes);
  }
}

/** Holds a flush below DRBD until the device has frozen. Trivet is paused, so that the freeze outlasts the flush. */
async function checkFreezeDuringFlush(app: Scenario, directory: string): Promise<void> {
  const { primary, secondary } = await app.healthy();
  const status = await app.waitForStatus(() => true);
  const endpoints = [primary, secondary].map(({ name }) => `ipv4:${reportOf(status, name)?.address}`);
  await primary.must(`sync; trivet=$(systemctl show --property=MainPID --value trivet)
    device=$(basename $(findmnt -no SOURCE ${directory}/mount)); layer=$(cat /sys/block/$device/slaves/*/dm/name)
    trap 'dmsetup --noudevsync resume $layer; sleep 1; kill -CONT $trivet' EXIT
    kill -STOP $trivet; dmsetup --noudevsync suspend --nolockfs $layer
    (sync --data ${directory}/mount/data/file && touch /run/${app.namespace}) &>/dev/null &
    sleep 1; ${drbdsetup} disconnect ${endpoints.join(" ")} --force; ${isFrozen}`);
  await waitFor("the fsync to return", () => primary.must(`ls /run/${app.namespace}`));
  await app.waitForStatus(({ epoch, current }) => epoch > status.epoch && current.length === 2);
}

async function checkDiskErrors(app: Scenario, directory: string): Promise<void> {
  await failDisk(app, directory, "secondary", isFrozen);
  await app.write("second");

  const { secondary } = await app.healthy();
  const hasFrozen = "dmesg | grep -F 'susp( 0 -> 1 )'";
  await failDisk(
    app,
    directory,
    "primary",
    `grep '"hasMissedWrites":true' ${directory}/copy.json && ${hasFrozen}`,
  );
  await app.pod(secondary);
  assert.equal(await app.read(), "second");
}

async function checkSiteOutage(app: Scenario): Promise<void> {
  const { primary, secondary, third } = await app.healthy();
  await app.write("last");
  await Promise.all(cluster.guests.map((guest) => guest.cutPower()));
  const cutMs = Date.now();
  await Promise.all([secondary.powerOn(), third.powerOn()]);
  const waiting = await app.waitForStatus((status) => reportOf(status, secondary.name)?.state === "Idle");
  console.log(`the secondary reported after ${Date.now() - cutMs} ms`);
  assert.deepEqual(waiting.current, [primary.name, secondary.name]);
  assert.ok(Date.parse(reportOf(waiting, secondary.name)?.lastWriteTime ?? "") <= cutMs);
  await app.pod(secondary);
  console.log(`the pod was ready after ${Date.now() - cutMs} ms`);
  assert.equal(await app.read(), "last");
  await primary.powerOn();
  await app.healthy();
}

function withVolume(
  work: (app: Scenario, directory: string) => Promise<void>,
  { isBlock = false } = {},
): Promise<void> {
  return cluster.use(async () => {
    await enableReplication(cluster);
    const storageClassName = await replicatedClass(cluster, { writeThrough: "true" });
    await new Scenario(cluster).run(async (app) => {
      await app.claim("data", { storageClassName, volumeMode: isBlock ? "Block" : "Filesystem" });
      await app.deploy(["data"], { isBlock });
      if (!isBlock) await app.write("first");
      await app.waitForStatus(
        ({ conditions }) => findCondition(conditions, "WriteThrough")?.status === "True",
      );
      await work(app, await directoryOf(app));
    });
  });
}

/** Fails a copy's writes while Trivet runs only on the primary, until `condition` holds there. Then lets the volume heal. */
async function failDisk(
  app: Scenario,
  directory: string,
  role: "primary" | "secondary",
  condition: string,
): Promise<void> {
  const nodes = await app.healthy();
  const { epoch } = await app.waitForStatus(() => true);
  const signalOthers = (signal: string) =>
    Promise.all(
      [nodes.secondary, nodes.third].map((guest) =>
        guest.must(`systemctl kill --kill-whom=main --signal=${signal} trivet`),
      ),
    );
  await nodes.primary.must("dmesg --clear");
  await signalOthers("STOP");
  try {
    await nodes[role].must(`chattr +i ${directory}/image`);
    await nodes.primary.must(
      `${writeBlocks(`${directory}/mount/blocks`)} &>/dev/null &
      until ${condition}; do [ $SECONDS -lt 12 ]; sleep 0.2; done`,
    );
  } finally {
    await Promise.all([nodes[role].must(`chattr -i ${directory}/image`), signalOthers("CONT")]);
  }
  await app.waitForStatus((status) => status.epoch > epoch && status.current.length === 2);
}
