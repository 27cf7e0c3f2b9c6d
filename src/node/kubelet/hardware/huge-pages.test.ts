import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { podOf } from "../plan/pod-fixture.test-support.ts";
import { hugePagesFor } from "./huge-pages.ts";

const limitsWith = (client: Client) =>
  hugePagesFor({ client, hugePages: { "hugepages-2Mi": 2 ** 21 } }, podOf({}));
const unavailable = () => Promise.reject(new Error("connection refused"));

test("no container starts while it is unknown whether huge pages are limited", async () => {
  await assert.rejects(
    limitsWith(Object.assign(new TestApi().client, { get: unavailable })),
    /connection refused/,
  );
});

test("a denied read of the setting does not lift the limits", async () => {
  const get = () => Promise.reject(new StatusError("Forbidden", "denied"));
  await assert.rejects(limitsWith(Object.assign(new TestApi().client, { get })), /denied/);
});

for (const [setting, count] of Object.entries({ on: 1, off: 0 }))
  test(`limits stay ${setting} while the API is unavailable`, async () => {
    const { client } = new TestApi();
    await writeSetting(client, clusterSettings.hugePageLimits, setting === "on");
    assert.equal((await limitsWith(client)).length, count);
    client.get = unavailable;
    assert.equal((await limitsWith(client)).length, count);
  });
