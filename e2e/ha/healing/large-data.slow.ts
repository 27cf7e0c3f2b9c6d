/**
 * Heals two members with 1 GB of Secrets, or with `TRIVET_DATA_MB`. `npm run bench -- data-size` measures the other
 * operations on that much data.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { loadavg } from "node:os";
import { test } from "node:test";
import { secrets } from "#kube/kinds/resources.ts";
import { openLab } from "#lab/lab.ts";
import { measureUsage } from "../../../bench/lab/usage.ts";
import { skipUnlessRoot } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { DamagedLab } from "./damaged-lab.ts";

const megabytes = Number(process.env["TRIVET_DATA_MB"] ?? 1000);

test(
  `two members with ${megabytes} MB and corrupt rows heal within 400 MB`,
  { skip: skipUnlessRoot },
  async (t) => {
    t.after(() => TestLab.down());
    const cluster = new DamagedLab(await TestLab.up(3));
    const count = 2 * megabytes;
    const data = { release: randomBytes(375_000).toString("base64") };
    await cluster.lab.api.withClient(async (client) => {
      for (let at = 0; at < count; at++) {
        const metadata = { name: `release-${at}`, namespace: "default" };
        await client.create(secrets, { apiVersion: "v1", kind: "Secret", metadata, data });
      }
    });
    const value = await cluster.write();
    await cluster.untilHealed();

    const victims = ["n2", "n3"];
    const { members } = (await cluster.status("n1")).highAvailability;
    const formerIds = members.filter(({ name }) => victims.includes(name)).map(({ id }) => id);
    const lab = await openLab();
    for (const name of victims) {
      await lab.stop(name);
      cluster.corruptValue(name, value);
    }
    const usage = await measureUsage(lab, () =>
      cluster.untilHealed(({ highAvailability }) =>
        highAvailability.members.every(({ id }) => !formerIds.includes(id)),
      ),
    );
    t.diagnostic(JSON.stringify({ ...usage, load: loadavg()[0] }));
    assert.ok(usage.peakMb < 400, `a process needed ${usage.peakMb} MB`);
    for (const name of victims)
      assert.deepEqual((await cluster.api(name).get(secrets, `release-${count - 1}`)).data, data);
  },
);
