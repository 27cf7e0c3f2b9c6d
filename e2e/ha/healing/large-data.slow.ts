/**
 * Heals, backs up, joins and restores with 1 GB of Secrets, or with `TRIVET_DATA_MB`. No process may need more than
 * 400 MB. Each test reports its wall and CPU time, its peak memory and the machine's load.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, describe, test } from "node:test";
import { secrets } from "#kube/kinds/resources.ts";
import { openLab } from "#lab/lab.ts";
import { realLauncher, skipUnlessRoot } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { DamagedLab } from "./damaged-lab.ts";
import { measureUsage } from "./process-usage.ts";

const megabytes = Number(process.env["TRIVET_DATA_MB"] ?? 1000);
const backup = "/var/lib/large.backup";

describe(`${megabytes} MB of Secrets`, { skip: skipUnlessRoot }, () => {
  let cluster: DamagedLab;
  const count = 2 * megabytes;
  const data = { release: randomBytes(375_000).toString("base64") };

  before(async () => {
    cluster = new DamagedLab(await TestLab.up(3));
    const usage = await measureUsage(() =>
      cluster.lab.api.withClient(async (client) => {
        for (let at = 0; at < count; at++) {
          const metadata = { name: `release-${at}`, namespace: "default" };
          await client.create(secrets, { apiVersion: "v1", kind: "Secret", metadata, data });
        }
      }),
    );
    console.log(`writing: ${JSON.stringify(usage)}`);
  });
  after(() => TestLab.down());

  async function requireBounded(name: string, work: () => Promise<unknown>): Promise<void> {
    const usage = await measureUsage(work);
    console.log(`${name}: ${JSON.stringify(usage)}`);
    assert.ok(usage.peakMegabytes < 400, `a process needed ${usage.peakMegabytes} MB`);
  }

  async function requireLastSecret(node: string): Promise<void> {
    assert.deepEqual((await cluster.api(node).get(secrets, `release-${count - 1}`)).data, data);
  }

  async function trivet(...args: string[]): Promise<void> {
    await (await openLab()).mustRun("n1", [realLauncher, ...args], { timeoutMs: 1_200_000 });
  }

  test("two members with corrupt rows heal, one after the other", async () => {
    const victims = ["n2", "n3"];
    const value = await cluster.write();
    await cluster.untilHealed();
    const { members } = (await cluster.status("n1")).highAvailability;
    const formerIds = members.filter(({ name }) => victims.includes(name)).map(({ id }) => id);
    for (const name of victims) {
      await (await openLab()).stop(name);
      cluster.corruptValue(name, value);
    }
    await requireBounded("healing", () =>
      cluster.untilHealed(({ highAvailability }) =>
        highAvailability.members.every(({ id }) => !formerIds.includes(id)),
      ),
    );
    for (const name of victims) await requireLastSecret(name);
  });

  test("a backup is taken and verified", () =>
    requireBounded("backup", async () => {
      await trivet("backup", backup);
      await trivet("backup", backup, "--verify");
    }));

  test("a node joins", () =>
    requireBounded("join", async () => {
      await cluster.lab.do("add-node");
      await cluster.untilHealed(
        ({ highAvailability: { members } }) =>
          members.length === 4 && members.every(({ replicating }) => replicating),
      );
    }));

  test("the backup is restored", async () => {
    for (const { name } of (await openLab()).hosts.slice(1)) await cluster.lab.do("kill", name);
    await requireBounded("restore", () => trivet("restore", backup, "--yes", "--timeout", "20m"));
    await requireLastSecret("n1");
  });
});
