import assert from "node:assert/strict";
import { test } from "node:test";
import { profileMismatchErrors } from "./core/pod-annotations.ts";
import { allKinds, findKind, findKindByName } from "./all.ts";
import { parseCron, cronErrors, matchesCron } from "./batch/cron.ts";
import { parseCidr, cidrContains, formatIp, parseIp } from "./ip.ts";
import { generateName } from "./names.ts";
import { formatQuantities, podRequests, newQosClass } from "./core/pod-requests.ts";
import { findSchema } from "./schemas.ts";
import { formatDuration } from "./time.ts";

test("every kind has a schema and is found by resource and by name", () => {
  for (const kind of allKinds) {
    assert.ok(findSchema(kind.schemaName), kind.schemaName);
    assert.equal(findKind(kind.group, kind.version, kind.plural), kind);
    assert.equal(findKindByName(kind.group, kind.version, kind.kind), kind);
  }
  assert.equal(findKind("", "v1", "deployments"), undefined);
});

test("a pod requests the larger of its containers' sum and any init container plus earlier sidecars", () => {
  const request = (cpu: string): { resources: { requests: { cpu: string } } } => ({
    resources: { requests: { cpu } },
  });
  const spec = {
    containers: [
      { name: "a", ...request("500m") },
      { name: "b", ...request("250m") },
    ],
    initContainers: [
      { name: "s", restartPolicy: "Always", ...request("100m") },
      { name: "i", ...request("1") },
    ],
    overhead: { cpu: "10m" },
  };
  assert.deepEqual(formatQuantities(podRequests(spec)), { cpu: "1110m" });
  assert.equal(newQosClass(spec), "Burstable");
  const both = { cpu: "1", memory: "1Gi" };
  assert.equal(
    newQosClass({ containers: [{ name: "c", resources: { limits: both, requests: both } }] }),
    "Guaranteed",
  );
  assert.equal(newQosClass({ containers: [{ name: "c" }] }), "BestEffort");
});

test("a generated name has a five-character suffix and at most 63 characters", () => {
  assert.equal(
    generateName("web-", () => 0),
    "web-bbbbb",
  );
  assert.equal(generateName("x".repeat(80), () => 1).length, 63);
});

test("formats durations as kubectl prints ages", () => {
  const seconds: [number, string][] = [
    [0, "0s"],
    [119, "119s"],
    [120, "2m"],
    [125, "2m5s"],
    [3600 * 5, "5h"],
    [3600 * 5 + 60, "5h1m"],
    [86400 * 3, "3d"],
    [86400 * 400, "400d"],
    [86400 * 800, "2y70d"],
  ];
  for (const [input, expected] of seconds) assert.equal(formatDuration(input * 1000), expected);
});

test("parses and compares IP addresses and CIDRs", () => {
  assert.equal(formatIp(parseIp("2001:DB8:0:0::1") ?? assert.fail()), "2001:db8::1");
  assert.equal(parseIp("1.2.3"), undefined);
  assert.equal(parseIp("1::2::3"), undefined);
  const cidr = parseCidr("10.42.0.0/16") ?? assert.fail();
  assert.ok(cidrContains(cidr, parseIp("10.42.255.1") ?? assert.fail()));
  assert.ok(!cidrContains(cidr, parseIp("10.43.0.1") ?? assert.fail()));
});

test("parses and matches cron schedules", () => {
  const schedule = parseCron("*/15 9-17 * * mon-fri");
  const time = { minute: 30, hour: 9, dayOfMonth: 3, month: 1, dayOfWeek: 1 };
  assert.ok(matchesCron(schedule, time));
  assert.ok(!matchesCron(schedule, { ...time, minute: 31 }));
  assert.ok(!matchesCron(schedule, { ...time, dayOfWeek: 0 }));
  assert.ok(
    matchesCron(parseCron("0 0 13 * 5"), { minute: 0, hour: 0, dayOfMonth: 1, month: 1, dayOfWeek: 5 }),
  );
  assert.deepEqual(cronErrors("Invalid Value!"), ["expected exactly 5 fields, found 2: [Invalid Value!]"]);
});

test("the default class is marked in tables, by either annotation", () => {
  const [name] = allKinds.find((each) => each.kind === "StorageClass")!.columns;
  const cell = (annotations: Record<string, string>): unknown =>
    name!.cell({ metadata: { name: "fast", annotations } }, { nowMs: 0 } as never);
  assert.equal(cell({}), "fast");
  assert.equal(cell({ "storageclass.kubernetes.io/is-default-class": "true" }), "fast (default)");
  assert.equal(cell({ "storageclass.beta.kubernetes.io/is-default-class": "true" }), "fast (default)");
});

test("a PVC whose PV is lost shows a capacity of 0", () => {
  const capacity = allKinds
    .find((each) => each.kind === "PersistentVolumeClaim")!
    .columns.find((each) => each.name === "Capacity")!;
  const cell = (spec: object, status: object): unknown =>
    capacity.cell({ metadata: { name: "data" }, spec, status }, { nowMs: 0 } as never);
  assert.equal(cell({ volumeName: "disk" }, { phase: "Lost" }), "0");
  assert.equal(cell({ volumeName: "disk" }, { capacity: { storage: "1Gi" } }), "1Gi");
  assert.equal(cell({}, { phase: "Pending" }), "");
});

test("a PriorityClass named after a property of Object.prototype can be deleted", () => {
  const { deletion } = findKind("scheduling.k8s.io", "v1", "priorityclasses")!;
  assert.equal(deletion?.forbiddenReason?.("constructor"), undefined);
  assert.match(deletion?.forbiddenReason?.("system-node-critical") ?? "", /cannot be deleted/);
});

test("a property of Object.prototype is not a valid month in a cron schedule", () => {
  assert.match(cronErrors("0 0 1 constructor *").join(), /^failed to parse int from constructor/);
});

test("an unknown seccomp profile type is not compared with the annotation", () => {
  const annotations = { "seccomp.security.alpha.kubernetes.io/pod": "unconfined" };
  const spec = { containers: [], securityContext: { seccompProfile: { type: "constructor" } } };
  assert.deepEqual(profileMismatchErrors(annotations, spec, "spec"), []);
});
