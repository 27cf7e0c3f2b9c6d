import assert from "node:assert/strict";
import { test } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { storageVersionMigration } from "./storage-version-migration.ts";

const path = "/apis/storagemigration.k8s.io/v1/storageversionmigrations";
const condition = (type: string, status = "True") => ({
  type,
  status,
  reason: "Test",
  lastTransitionTime: "2026-01-01T00:00:00Z",
});

test("a migration's spec, checkpoint and outcome are validated, and cannot change", async (t) => {
  const api = testServer({ bootstrap: false });
  t.after(() => api.close());
  await api.ready();
  const send = jsonClient(api);
  async function errors(method: string, target: string, body: object): Promise<string> {
    const causes = ((await send(method, path + target, body)).body.details?.causes ?? []) as {
      field: string;
      message: string;
    }[];
    return causes.map(({ field, message }) => `${field}: ${message}`).join("\n");
  }
  const create = (resource: object) => errors("POST", "", { metadata: { name: "b" }, spec: { resource } });
  const setStatus = (status: object, name = "a") => errors("PATCH", `/${name}/status`, { status });

  const manifest = { metadata: { name: "a" }, spec: { resource: { resource: "secrets" } } };
  const { body } = await send("POST", path, { ...manifest, status: { resourceVersion: "1" } });
  assert.deepEqual(
    [body.spec.resource, body.status, body.metadata.generation],
    [{ group: "", resource: "secrets" }, {}, undefined],
  );
  assert.equal(await create({}), "spec.resource.resource: Required value: resource is required to be set");
  assert.match(
    await create({ resource: "Pods", group: "A_b" }),
    /^spec.resource.resource: Invalid .*\nspec.resource.group: Invalid .*$/,
  );
  for (const resource of ["pods/status", "1x"]) assert.match(await create({ resource }), /DNS-1035/);
  assert.equal(
    await errors("PATCH", "/a", { spec: { resource: { resource: "pods" } } }),
    'spec: Invalid value: {"Resource":{"group":"","resource":"pods"}}: field is immutable',
  );
  assert.equal(await errors("PATCH", "/a", { metadata: { labels: { a: "b" } } }), "");
  assert.match(await errors("PUT", "/a", manifest), /must be specified for an update/);

  for (const resourceVersion of ["abc", "0", "007", "-1"])
    assert.match(await setStatus({ resourceVersion }), /not well formed/);
  assert.equal(await setStatus({ resourceVersion: "9".repeat(30) }), "");
  for (const resourceVersion of ["13", null])
    assert.match(await setStatus({ resourceVersion }), /^[^\n]*field is immutable$/);
  assert.match(await setStatus({ resourceVersion: "x" }), /not well formed: x\n.*field is immutable$/);

  assert.match(
    await setStatus({ conditions: [condition("Succeeded"), condition("Failed")] }),
    /: Both success and failed/,
  );
  assert.equal(await setStatus({ conditions: [condition("Succeeded")] }), "");
  assert.match(
    await setStatus({ conditions: [condition("Failed")] }),
    /^[^\n]*: Success condition cannot be set to false[^\n]*$/,
  );
  await create({ resource: "pods" });
  await setStatus({ conditions: [condition("Failed")] }, "b");
  assert.equal(
    await setStatus({ conditions: null }, "b"),
    "status.conditions: Invalid value: null: Failed condition cannot be set to false once it is true",
  );
});

test("the table shows the last phase that is true", () => {
  const row = (group: string, ...conditions: object[]) =>
    storageVersionMigration.columns
      .map(({ cell }) =>
        cell(
          { metadata: { name: "a" }, spec: { resource: { group, resource: "r" } }, status: { conditions } },
          0,
        ),
      )
      .join(" ");
  assert.equal(row(""), "a r Unknown");
  assert.equal(row("g.io", condition("Running"), condition("Other")), "a r.g.io Running");
  assert.equal(row("", condition("Running"), condition("Succeeded")), "a r Succeeded");
  assert.equal(row("", condition("Running", "False"), condition("Failed")), "a r Failed");
});
