/**
 * Runs a sample of the sweep in `src/sim/disk-damage` through whole nodes, and adds the files outside `replica/`. The
 * victim is always n3.
 */
import assert from "node:assert/strict";
import { cpSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { chooseDamage, inflictDamage, replaceWithCopy } from "#datastore/store/file-damage.test-support.ts";
import { openLab } from "#lab/lab.ts";
import { loopDevicesOf } from "#lab/loop-devices.ts";
import { run } from "#lib/host/subprocess.ts";
import { SeededRandom } from "#sim/seeded-random.ts";
import { skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { ownDisks, TestLab } from "../../harness/lab.ts";
import { DamagedLab } from "./damaged-lab.ts";

describe("damage to one node of three", { skip: skipUnlessRoot }, () => {
  let cluster: DamagedLab;
  const own = (file: string): string => cluster.path("n3", file);
  const copyFromOther = (...files: string[]): void =>
    files.forEach((file) => cpSync(cluster.path("n2", file), own(file)));

  before(async () => {
    cluster = new DamagedLab(await TestLab.up(3, 0, 0, [], ownDisks));
    await cluster.untilHealed();
  });
  after(() => TestLab.down());

  /** Checks that the other nodes serve meanwhile, and keep running. */
  async function damageAndHeal(damage: (lastValue: string) => void | Promise<void>): Promise<void> {
    const pids = async () =>
      (await openLab()).hosts.slice(0, 2).map(({ services }) => services["trivet"]?.process);
    const running = await pids();
    const value = await cluster.write();
    await cluster.requireServing("n3");
    await (await openLab()).stop("n3");
    await damage(value);
    await cluster.write();
    await cluster.untilHealed();
    assert.deepEqual(await pids(), running);
  }

  async function requireRefusal(message: RegExp): Promise<void> {
    const offset = cluster.log("n3").length;
    await (await openLab()).start("n3");
    await waitFor("n3 to exit", async () => !(await cluster.isRunning("n3")));
    assert.match(cluster.log("n3").slice(offset), message);
  }

  test("a flipped bit in an object", () => damageAndHeal((value) => cluster.corruptValue("n3", value)));

  test("another member's replica.json", () => damageAndHeal(() => copyFromOther("replica/replica.json")));

  // Together with that member's certificate, this could not be told from a wrong node.json.
  test("another member's members.json", () => damageAndHeal(() => copyFromOther("members.json")));

  test("files outside replica/ are corrupt, or another member's", () =>
    damageAndHeal(async () => {
      // Only an administrator can restore these, so the node must name them.
      const cases: [string, () => void, RegExp][] = [
        [
          "node.json",
          () => copyFromOther("node.json"),
          /node\.json belongs to n2, but the other files belong to n3/,
        ],
        ["pki/ca.key", () => truncateSync(own("pki/ca.key"), 40), /ca\.key is corrupt; restore the keys/],
      ];
      for (const [file, damage, message] of cases) {
        const intact = readFileSync(own(file));
        damage();
        await requireRefusal(message);
        writeFileSync(own(file), intact);
      }
      copyFromOther("kubeconfig", "pki/peer.crt", "pki/agent.crt", "pki/agent.key");
      for (const file of ["api-servers.json", "pki/api-server.key", "pki/admin.crt"])
        truncateSync(own(file), 40);
    }));

  test("the file system turns read-only", async () => {
    const hosts = await openLab();
    const readOnly = /the file system of \S+ is read-only: check .+dmesg/;
    const mountPoint = hosts.pathOf("n3", "/var/lib");
    const [loop] = await loopDevicesOf(join(hosts.dir, "disks", "n3.img"));
    // This makes ext4 react as it does to a disk error, so it must never reach another file system.
    assert.equal(statSync(mountPoint, { bigint: true }).dev, loop?.device, "n3 has its own disk");
    await run("mount", ["-o", "remount,errors=remount-ro,abort", mountPoint]);
    await cluster.write();
    await waitFor("n3 to exit", async () => !(await cluster.isRunning("n3")));
    assert.match(cluster.log("n3"), readOnly);
    await requireRefusal(readOnly);
    await cluster.write();
    await hosts.kill("n3", { power: true });
    await cluster.untilHealed();
  });

  for (let seed = 1; seed <= 12; seed++)
    test(`random damage, seed ${seed}`, (t) =>
      damageAndHeal(() => {
        const random = new SeededRandom(seed, "damage");
        if (seed % 3 === 0) {
          t.diagnostic(`n2's ${replaceWithCopy(own("replica"), cluster.path("n2", "replica"), random)}`);
          return;
        }
        const damage = chooseDamage(own("replica"), random);
        t.diagnostic(JSON.stringify(damage));
        inflictDamage(own("replica"), damage);
      }));
});
