/** Uses a complete API server on a host in Tokyo. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { readSetting, writeSetting } from "#kube/client/cluster-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { configMaps, cronJobs } from "#kube/kinds/resources.ts";
import { migrateSettings } from "../data-migrations/settings.ts";
import { start } from "./config-map-rules.test-support.ts";

process.env["TZ"] = "Asia/Tokyo";

const setting = clusterSettings.cronJobTimeZone;
const template = { spec: { restartPolicy: "Never", containers: [{ name: "a", image: "a" }] } };
const cronJob = (name: string, spec = {}) => ({
  metadata: { namespace: "default", name },
  spec: { schedule: "0 3 * * *", jobTemplate: { spec: { template } }, ...spec },
});

test("the first CronJob without a zone stores the host's, which no later CronJob or removal changes", async (t) => {
  const { client } = await start(t);
  await client.create(cronJobs, cronJob("own", { timeZone: "UTC" }));
  await client.create(cronJobs, cronJob("dry"), { dryRun: true });
  assert.equal(await readSetting(client, setting), undefined);
  await client.create(cronJobs, cronJob("first"));
  assert.equal(await readSetting(client, setting), "Asia/Tokyo");
  await writeSetting(client, setting, "Europe/Berlin");
  await writeSetting(client, setting, undefined);
  await client.create(cronJobs, cronJob("second"));
  assert.equal(await readSetting(client, setting), "Europe/Berlin");
});

for (const trigger of ["the next CronJob", "the migration"])
  test(`${trigger} keeps CronJobs in UTC that have run without a stored zone`, async (t) => {
    const { client, unchecked } = await start(t);
    await client.create(cronJobs, cronJob("old"));
    await unchecked(() => client.delete(configMaps, "kube-system", "trivet-settings"));
    await (trigger === "the migration" ? migrateSettings(client) : client.create(cronJobs, cronJob("new")));
    assert.equal(await readSetting(client, setting), "UTC");
  });
