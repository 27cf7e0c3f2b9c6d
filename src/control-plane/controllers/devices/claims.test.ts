import assert from "node:assert/strict";
import { test } from "node:test";
import { pods, resourceClaims } from "#kube/kinds/resources.ts";
import { namesIn, refuse, store, withCache } from "../objects.test-support.ts";
import { World } from "../transcript.test-support.ts";
import { claimReservationController as reservations } from "./claim-reservations.ts";
import { claimTemplateController as templates } from "./claim-templates.ts";
import { deviceTaintEvictionController } from "./device-taint-eviction.ts";

const spec = { devices: { requests: [{ name: "r", exactly: { deviceClassName: "gpu" } }] } };
const allocation = { devices: { results: [{ request: "r", driver: "gpu.io", pool: "a", device: "d0" }] } };
const finalizers = ["resource.kubernetes.io/delete-protection"];
const recorded = { resourceClaimStatuses: [{ name: "d", resourceClaimName: "c" }] };

function addPod(world: World, name: string, status: object = recorded) {
  const claims = [{ name: "d", resourceClaimTemplateName: "t" }];
  const containers = [{ name: "c", image: "img" }];
  return store(
    world,
    "Pod",
    name,
    {},
    { spec: { nodeName: "a", resourceClaims: claims, containers }, status },
  );
}

function addClaim(world: World, consumers: string[], metadata = {}): void {
  const reservedFor = consumers.map((name) => ({ resource: "pods", name, uid: name }));
  store(
    world,
    "ResourceClaim",
    "c",
    { finalizers, ...metadata },
    { spec, status: { allocation, reservedFor } },
  );
}

test("a pod gets no reservation of a generated claim that it does not own", () => {
  const world = new World();
  addClaim(world, []);
  addPod(world, "p");
  assert.deepEqual(world.runOnce(reservations, "default/c"), []);
});

test("a claim is reconciled when a bound pod's status starts to name it", () => {
  const world = new World();
  const [old, pod] = [addPod(world, "p", {}), addPod(world, "p")];
  const keys = reservations.triggers
    .filter((each) => each.resource === pods && each.when?.(pod, old) !== false)
    .flatMap((each) => [...each.keys(pod, world)]);
  assert.ok(keys.includes("default/c"));
});

test("a pod that is not yet cached keeps its reservation", () => {
  const [cache, world] = [new World(), new World()];
  for (const each of [cache, world]) addClaim(each, ["p"]);
  addPod(world, "p");
  assert.deepEqual(world.runOnce(withCache(reservations, cache), "default/c"), []);
});

test("an allocated claim without consumers is released only once it is deleted", () => {
  const world = new World();
  addClaim(world, []);
  assert.deepEqual(world.runOnce(reservations, "default/c"), []);
  addClaim(world, [], { deletionTimestamp: "2026-01-01T00:00:00Z" });
  world.runOnce(reservations, "default/c");
  const { metadata, status } = world.list(resourceClaims)[0]!;
  assert.deepEqual([metadata.finalizers, status], [[], {}]);
});

test("a generated claim is created again if it is missing or another's, but not if the pod needs none", () => {
  const world = new World();
  store(world, "ResourceClaimTemplate", "t", {}, { spec: { spec } });
  addPod(world, "missing");
  addPod(world, "needless", { resourceClaimStatuses: [{ name: "d" }] });
  addPod(world, "done", { phase: "Succeeded" });
  for (const name of ["missing", "needless", "done"]) world.run(templates, `default/${name}`);
  addClaim(world, []);
  addPod(world, "foreign");
  world.run(templates, "default/foreign");
  assert.deepEqual(namesIn(world, resourceClaims), ["missing-d-1", "c", "foreign-d-2"]);
});

test("a pod that cannot be evicted from a tainted device does not protect the others", () => {
  const world = new World();
  const devices = [
    { name: "d0", taints: [{ key: "broken", effect: "NoExecute", timeAdded: "2025-01-01T00:00:00Z" }] },
  ];
  const pool = { name: "a", generation: 1, resourceSliceCount: 1 };
  store(world, "ResourceSlice", "s", {}, { spec: { driver: "gpu.io", nodeName: "a", pool, devices } });
  addClaim(world, ["p", "q"]);
  for (const name of ["p", "q"]) addPod(world, name);
  refuse(world, "delete", "Forbidden", "p");
  const controller = deviceTaintEvictionController();
  assert.equal(world.runOnce(controller, "default/p").at(-1), "retry: refused");
  world.runOnce(controller, "default/q");
  assert.deepEqual(namesIn(world, pods), ["p"]);
});
