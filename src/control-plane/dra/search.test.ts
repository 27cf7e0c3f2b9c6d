import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import type {
  CapacityRequestPolicy,
  Device,
  DeviceClaim,
  DeviceConstraint,
  DeviceRequest,
  ExactDeviceRequest,
  ResourceSliceSpec,
} from "#kube/kinds/types/resource-v1.d.ts";
import type { ResourceClaim } from "#kube/kinds/resource/types.ts";
import { buildAllocation } from "./allocation.ts";
import { Inventory } from "./inventory.ts";
import { searchDevices } from "./search.ts";
import { tasksOf } from "./tasks.ts";

const driver = "gpu.example.com";
const noFit = "cannot allocate all claims";

/** One node with one pool, which consists of the given slices. */
class Cluster {
  readonly inventory = new Inventory();
  #claims = 0;

  constructor(...slices: Partial<ResourceSliceSpec>[]) {
    this.inventory.onClass({ metadata: { uid: "1", name: "gpu" }, spec: {} }, undefined);
    const pool = { name: "pool", generation: 1, resourceSliceCount: slices.length };
    for (const [index, spec] of slices.entries())
      this.inventory.onSlice(
        { metadata: { uid: "1", name: `slice-${index}` }, spec: { driver, pool, nodeName: "n1", ...spec } },
        undefined,
      );
  }

  /** Allocates a claim, whose UID is its number. Returns "REQUEST=DEVICE[:MEMORY] ...", or why the claim does not fit. */
  allocate(
    requests: DeviceRequest[],
    { steps = 10_000, ...rest }: DeviceClaim & { steps?: number } = {},
  ): string {
    const uid = String(++this.#claims);
    const claim: ResourceClaim = {
      metadata: { namespace: "default", name: "claim", uid },
      spec: { devices: { requests, ...rest } },
      status: {},
    };
    const tasks = tasksOf([claim], this.inventory);
    if (typeof tasks === "string") return tasks;
    const picks = searchDevices(
      tasks,
      this.inventory.reachableFrom({ metadata: { name: "n1" } }),
      this.inventory,
      {
        steps,
      },
    );
    if (typeof picks === "string") return picks;
    const allocation = buildAllocation(claim, picks, {
      nodeName: "n1",
      now: "2026-01-01T00:00:00Z",
      newUid: () => uid,
    });
    this.inventory.reserve(uid, allocation);
    return (allocation.devices.results ?? [])
      .map(({ request, device, consumedCapacity }) =>
        [`${request}=${device}`, ...Object.values(consumedCapacity ?? {})].join(":"),
      )
      .join(" ");
  }
}

function request(name: string, fields: Partial<ExactDeviceRequest> = {}): DeviceRequest {
  return {
    name,
    exactly: { deviceClassName: "gpu", ...(fields.allocationMode !== "All" && { count: 1 }), ...fields },
  };
}

function selecting(expression: string): DeviceRequest {
  return request("a", { selectors: [{ cel: { expression } }] });
}

/** Devices d0, d1, ... on the given NUMA nodes. */
function onNuma(...nodes: (number | undefined)[]): { devices: Device[] } {
  return {
    devices: nodes.map((int, index) => ({
      name: `d${index}`,
      attributes: int === undefined ? {} : { numa: { int } },
    })),
  };
}

function shared(requestPolicy?: CapacityRequestPolicy): Cluster {
  const memory = { value: "8Gi", ...(requestPolicy && { requestPolicy }) };
  return new Cluster({ devices: [{ name: "d0", allowMultipleAllocations: true, capacity: { memory } }] });
}

function share(name: string, memory: string): DeviceRequest {
  return request(name, { capacity: { requests: { memory } } });
}

const one = [request("a")];
const all = [request("a", { allocationMode: "All" })];
const sameNuma = { matchAttribute: `${driver}/numa` };
const distinctNuma = { distinctAttribute: `${driver}/numa` };

test("a device belongs to one claim until it is released", () => {
  const cluster = new Cluster(onNuma(0, 0));
  assert.equal(cluster.allocate(one), "a=d0");
  assert.equal(cluster.allocate(one), "a=d1");
  assert.equal(cluster.allocate(one), noFit);
  cluster.inventory.release("1");
  assert.equal(cluster.allocate(one), "a=d0");
});

test("admin access neither needs a free device nor takes one", () => {
  const cluster = new Cluster(onNuma(0));
  for (const adminAccess of [true, false, true])
    assert.equal(cluster.allocate([request("a", { adminAccess })]), "a=d0");
});

test("mode All needs at least one device, and every device free", () => {
  assert.equal(new Cluster(onNuma(0, 1)).allocate(all), "a=d0 a=d1");
  assert.equal(new Cluster(onNuma()).allocate(all), noFit);
  const cluster = new Cluster(onNuma(0, 1));
  cluster.allocate(one);
  assert.equal(cluster.allocate(all), noFit);
});

test("the search backtracks when a later request needs an earlier choice", () => {
  const requests = [request("any"), selecting(`device.attributes["${driver}"].numa == 0`)];
  assert.equal(new Cluster(onNuma(0, 1)).allocate(requests), "any=d1 a=d0");
});

test("the first alternative that leaves enough for the other requests wins", () => {
  const firstAvailable = [3, 2, 1].map((count) => ({ name: `x${count}`, deviceClassName: "gpu", count }));
  assert.equal(
    new Cluster(onNuma(0, 0, 0)).allocate([{ name: "a", firstAvailable }, request("b")]),
    "a/x2=d0 a/x2=d1 b=d2",
  );
});

const constraintCases: [string, DeviceConstraint, (number | undefined)[], string][] = [
  ["matchAttribute skips a device without a partner", sameNuma, [0, 1, 1], "a=d1 b=d2"],
  ["matchAttribute fails if all values differ", sameNuma, [0, 1, 2], noFit],
  ["matchAttribute needs the attribute", sameNuma, [undefined, undefined], noFit],
  ["distinctAttribute skips an equal value", distinctNuma, [0, 0, 1], "a=d0 b=d2"],
  ["distinctAttribute needs the attribute", distinctNuma, [0, undefined], noFit],
  ["a constraint applies only to its requests", { ...sameNuma, requests: ["a"] }, [0, 1], "a=d0 b=d1"],
];
for (const [title, constraint, nodes, expected] of constraintCases)
  test(title, () => {
    const cluster = new Cluster(onNuma(...nodes));
    assert.equal(cluster.allocate([request("a"), request("b")], { constraints: [constraint] }), expected);
  });

test("a taint must be tolerated, unless its effect is None", () => {
  const tainted = (effect: string) =>
    new Cluster({ devices: [{ name: "d0", taints: [{ key: "hot", effect }] }] });
  const tolerations = [{ key: "hot", operator: "Exists" }];
  assert.equal(tainted("NoSchedule").allocate(one), noFit);
  assert.equal(tainted("NoSchedule").allocate([request("a", { tolerations })]), "a=d0");
  assert.equal(tainted("None").allocate(one), "a=d0");
});

test("a rule bars exactly the devices that its selector matches, until it is deleted", async () => {
  const fields = {
    driver: fc.constantFrom(driver, "other.io"),
    pool: fc.constantFrom("pool", "b"),
    device: fc.constantFrom("d0", "d1"),
  };
  const selector = fc.option(fc.record(fields, { requiredKeys: [] }));
  const effects = fc.constantFrom("None", "NoSchedule", "NoExecute", "Unknown");
  await fc.assert(
    fc.property(selector, effects, (deviceSelector, effect) => {
      const cluster = new Cluster(onNuma(0));
      const spec = { ...(deviceSelector && { deviceSelector }), taint: { key: "bad", effect } };
      const rule = { metadata: { name: "bad", uid: "1" }, spec, status: {} };
      const matches =
        deviceSelector &&
        Object.values(deviceSelector).every((each) => [driver, "pool", "d0"].includes(each));
      const bars = matches && ["NoSchedule", "NoExecute"].includes(effect);
      const admin = [request("a", { adminAccess: true })];
      cluster.inventory.onRule(rule, undefined);
      assert.equal(cluster.allocate(admin), bars ? noFit : "a=d0");
      cluster.inventory.onRule(undefined, rule);
      assert.equal(cluster.allocate(admin), "a=d0");
    }),
  );
});

test("shares add up within a claim and across claims", () => {
  const cluster = shared();
  assert.equal(cluster.allocate([share("a", "5Gi"), share("b", "4Gi")]), noFit);
  assert.equal(cluster.allocate([share("a", "5Gi"), share("b", "1Gi")]), "a=d0:5Gi b=d0:1Gi");
  assert.equal(cluster.allocate([share("a", "3Gi")]), noFit);
  assert.equal(cluster.allocate([share("a", "2Gi")]), "a=d0:2Gi");
});

test("a request without an amount gets the default, or the whole capacity", () => {
  assert.equal(shared({ default: "1Gi" }).allocate(one), "a=d0:1Gi");
  assert.equal(shared().allocate(one), "a=d0:8Gi");
});

test("a request policy rounds amounts up", () => {
  const values = { validValues: ["1Gi", "4Gi"] };
  const range = { validRange: { min: "1Gi", step: "2Gi", max: "5Gi" } };
  for (const [policy, amount, expected] of [
    [values, "1Gi", "a=d0:1Gi"],
    [values, "2Gi", "a=d0:4Gi"],
    [values, "5Gi", noFit],
    [range, "1Mi", "a=d0:1Gi"],
    [range, "2Gi", "a=d0:3Gi"],
    [range, "5Gi", "a=d0:5Gi"],
    [range, "5121Mi", noFit],
  ] as const)
    assert.equal(shared(policy).allocate([share("a", amount)]), expected);
});

test("a rounded amount has the format of the step", () => {
  const cluster = shared({ validRange: { min: "1G", step: "1G" } });
  assert.equal(cluster.allocate([share("a", "1500M")]), "a=d0:2G");
});

test("an amount that exceeds the largest int64 after rounding is not allocated", () => {
  const memory = { value: "9223372036854775807", requestPolicy: { validRange: { min: "0", step: "5E" } } };
  const device = { name: "d0", allowMultipleAllocations: true, capacity: { memory } };
  assert.equal(new Cluster({ devices: [device] }).allocate([share("a", "6E")]), noFit);
});

test("a negative default is not allocated, and a stored negative share frees no capacity", () => {
  const cluster = shared({ default: "-1" });
  assert.equal(cluster.allocate(one), noFit);
  const stored = { request: "a", driver, pool: "pool", device: "d0", shareID: "s" };
  const results = [{ ...stored, consumedCapacity: { memory: "-8Gi" } }];
  cluster.inventory.reserve("stored", { devices: { results } });
  assert.equal(cluster.allocate([share("a", "8Gi")]), "a=d0:8Gi");
  assert.equal(cluster.allocate([share("a", "1Gi")]), noFit);
});

test("no sequence of requests overbooks a shared device, whatever its policy", async () => {
  const amount = fc.integer({ min: -8, max: 12 }).map(String);
  const validRange = fc.record({ min: amount, step: fc.constantFrom("1", "3") }, { requiredKeys: ["min"] });
  const policy = fc.record({ default: amount, validRange }, { requiredKeys: [] });
  await fc.assert(
    fc.property(amount, policy, fc.array(fc.option(amount)), (value, requestPolicy, amounts) => {
      const capacity = { memory: { value, requestPolicy } };
      const cluster = new Cluster({ devices: [{ name: "d0", allowMultipleAllocations: true, capacity }] });
      let free = Number(value);
      for (const each of amounts) {
        const result = cluster.allocate(each === null ? one : [share("a", each)]);
        if (result === noFit) continue;
        const consumed = Number(result.split(":")[1]);
        assert.ok(consumed >= 0 && consumed <= free, `${result} with ${free} free`);
        free -= consumed;
      }
    }),
  );
});

test("partitions draw on shared counters", () => {
  const devices = Object.entries({ whole: "8", left: "4", right: "4" }).map(([name, value]) => ({
    name,
    consumesCounters: [{ counterSet: "card", counters: { cores: { value } } }],
  }));
  const counters = { sharedCounters: [{ name: "card", counters: { cores: { value: "8" } } }] };
  assert.equal(new Cluster(counters, { devices }).allocate([request("a", { count: 2 })]), "a=left a=right");
  const cluster = new Cluster(counters, { devices });
  assert.equal(cluster.allocate(one), "a=whole");
  assert.equal(cluster.allocate(one), noFit);
  assert.equal(new Cluster({ devices }).allocate(one), "invalid resource pools were encountered");
});

test("only complete, current and reachable slices offer devices", () => {
  const pool = { name: "pool", generation: 2, resourceSliceCount: 1 };
  assert.equal(new Cluster(onNuma(0), { pool, devices: [{ name: "new" }] }).allocate(all), "a=new");
  assert.equal(new Cluster({ ...onNuma(0), nodeName: "n2" }).allocate(one), noFit);
  const incomplete = new Cluster({ ...onNuma(0), pool: { ...pool, resourceSliceCount: 2 } });
  assert.equal(incomplete.allocate(one), noFit);
  assert.throws(() => incomplete.allocate(all), /AllocationError: .* is currently being updated/);
});

test("a failing selector or a missing class is reported", () => {
  const cluster = new Cluster(onNuma(0));
  assert.throws(
    () => cluster.allocate([selecting(`device.attributes["${driver}"].fast`)]),
    /CEL runtime error: no such key: fast/,
  );
  assert.equal(
    cluster.allocate([request("a", { deviceClassName: "nic" })]),
    "request a: device class nic does not exist",
  );
});

test("a claim holds at most 32 devices", () => {
  const cluster = new Cluster(onNuma(...Array<number>(40).fill(0)));
  assert.throws(
    () => cluster.allocate([request("a", { count: 32 }), request("b")]),
    /claim default\/claim, request b: adding 1 devices exceeds the claim limit of 32, with 32 already accounted for$/,
  );
  assert.equal(cluster.allocate([request("a", { count: 32 })]).split(" ").length, 32);
});

test("an exponential search stops at its budget, and an obvious shortage costs nothing", () => {
  const requests = Array.from({ length: 12 }, (_, index) => request(`r${index}`));
  const eleven = Array<number>(11).fill(0);
  assert.equal(
    new Cluster(onNuma(...eleven, 1)).allocate(requests, { constraints: [sameNuma] }),
    "timed out trying to allocate devices",
  );
  assert.equal(new Cluster(onNuma(...eleven)).allocate(requests, { steps: 0 }), noFit);
});
