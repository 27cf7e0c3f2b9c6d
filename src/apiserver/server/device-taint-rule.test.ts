import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeProtobuf } from "#apiserver/codec/protobuf-object.ts";
import { decodeProtobufBody } from "#apiserver/codec/protobuf.ts";
import { schemaNameOfKind } from "#kube/kinds/protobuf.ts";
import { deviceTaintRule } from "#kube/kinds/resource/device-taint-rule.ts";
import { deviceTaintRules as rules } from "#kube/kinds/resources.ts";
import type { DeviceTaintRule } from "#kube/kinds/resources.ts";
import { backgroundClock, TestApi } from "./test-api.test-support.ts";

const taint = { key: "x.io/bad", effect: "None" };
const onStatus = { subresource: "status" };
const minute = (number: number) => `2026-01-01T00:0${number}:00Z`;
const conditions = (length: number) =>
  Array.from({ length }, (_, index) => ({
    type: `T${index}`,
    status: "True",
    reason: "Test",
    message: "",
    lastTransitionTime: minute(0),
  }));

/** The server's wall clock stands at `time.minute`. */
function setUp() {
  const time = { minute: 0 };
  const { client } = new TestApi({ ...backgroundClock, nowMs: () => Date.parse(minute(time.minute)) });
  return {
    time,
    client,
    create: (spec: object, rest = {}) =>
      client.create<DeviceTaintRule>(rules, { metadata: { name: "bad" }, spec: { taint, ...spec }, ...rest }),
    patch: (body: object, options = {}) => client.patch(rules, undefined, "bad", "merge", body, options),
  };
}

test("a new rule has a time, no status, and its selector as it was sent", async () => {
  for (const spec of [{}, { deviceSelector: {} }, { deviceSelector: { pool: "rack/a" } }]) {
    const rule = await setUp().create(spec, { status: { conditions: conditions(1) } });
    assert.deepEqual(
      [rule.metadata.generation, rule.spec, rule.status],
      [1, { ...spec, taint: { ...taint, timeAdded: minute(0) } }, {}],
    );
    const decoded = decodeProtobufBody(encodeProtobuf(rule), schemaNameOfKind);
    assert.deepEqual((decoded as typeof rule).spec.deviceSelector, spec.deviceSelector);
    assert.deepEqual(
      deviceTaintRule.columns.map((column) => column.cell(rule, Date.parse(minute(5)))),
      ["bad", "x.io/bad", "", "None", "5m", "5m"],
    );
  }
});

test("the selector and the taint are validated", async () => {
  const { create, patch } = setUp();
  await assert.rejects(
    create({ taint: {} }),
    /spec.taint.key: Invalid.*spec.taint.key: Invalid.*spec.taint.effect: Required value\]$/,
  );
  await assert.rejects(
    create({ deviceSelector: { driver: "", pool: "", device: "G_0" } }),
    /driver: Required value, spec.deviceSelector.pool: Required value, spec.deviceSelector.device: Invalid value: "G_0"/,
  );
  await create({});
  await assert.rejects(
    patch({ spec: { taint: { effect: "PreferNoSchedule" } } }),
    /spec.taint.effect: Unsupported value: "PreferNoSchedule": supported values: "NoExecute", "NoSchedule", "None"$/,
  );
});

test("a rule with an unknown stored effect can be updated", async () => {
  const api = new TestApi();
  const spec = { taint: { ...taint, effect: "Later" } };
  api.put("devicetaintrules", {
    apiVersion: "resource.k8s.io/v1",
    kind: "DeviceTaintRule",
    metadata: { name: "bad" },
    spec,
  });
  const patched = await api.client.patch(rules, undefined, "bad", "merge", { spec: { deviceSelector: {} } });
  assert.equal(patched.spec.taint.effect, "Later");
});

test("timeAdded restarts if the effect changes or the time is omitted, unless the client sets it", async () => {
  const { time, client, create, patch } = setUp();
  await create({});
  for (const [body, timeAdded, generation] of [
    [{ spec: { taint: { effect: "NoExecute" } } }, minute(1), 2],
    [{ spec: { taint: { effect: "NoSchedule", timeAdded: minute(0) } } }, minute(0), 3],
    [{ spec: { taint: { value: "v" } } }, minute(0), 4],
    [{ metadata: { labels: { a: "b" } } }, minute(0), 4],
    [{ spec: { deviceSelector: {} } }, minute(0), 5],
    [{ spec: { taint: { timeAdded: null } } }, minute(6), 6],
  ] as const) {
    time.minute++;
    const { metadata, spec } = await patch(body);
    assert.deepEqual([spec.taint.timeAdded, metadata.generation], [timeAdded, generation]);
  }
  for (const options of [{}, onStatus])
    await assert.rejects(
      client.update(rules, { metadata: { name: "bad" }, spec: { taint } }, options),
      /must be specified for an update/,
    );
});

test("only the status subresource writes conditions, at most 8, and only on the rule with the given UID", async () => {
  const { client, create, patch } = setUp();
  const { spec } = await create({});
  const status = { conditions: conditions(8) };
  assert.deepEqual((await patch({ status })).status, {});
  const written = await patch(
    { metadata: { labels: { a: "b" } }, spec: { deviceSelector: {} }, status },
    onStatus,
  );
  assert.deepEqual([written.metadata.labels, written.spec, written.status], [undefined, spec, status]);
  await assert.rejects(
    patch({ status: { conditions: conditions(9) } }, onStatus),
    /status.conditions: Too many: 9: must have at most 8 items$/,
  );
  const applied = {
    apiVersion: written.apiVersion,
    kind: written.kind,
    metadata: { name: "bad", uid: "earlier" },
    status,
  };
  await assert.rejects(
    client.patch(rules, undefined, "bad", "apply", applied, { ...onStatus, fieldManager: "m" }),
    /uid/i,
  );
});
