/** Where keys compete for a resource, a hanging write must neither delay other keys nor let two of them win. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { applyMergePatch } from "#kube/patch/merge-patch.ts";
import {
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  volumeAttachments,
} from "#kube/kinds/resources.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import { nodeIpamController } from "#control-plane/controllers/nodes/node-ipam.ts";
import { World } from "#control-plane/controllers/transcript.test-support.ts";
import { attachDetachController } from "#control-plane/controllers/volumes/attach-detach.ts";
import { attachedTo, managedAnnotation } from "#control-plane/controllers/volumes/attachment-triggers.ts";
import { volumeBinderController } from "#control-plane/controllers/volumes/volume-binder.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { ControlLoop } from "./control-loop.ts";
import { Executor } from "./executor.ts";
import type { SharedView } from "./shared-view.ts";

const namespace = "default";
const accessModes = ["ReadWriteOnce"];
const size = { storage: "1Gi" };

for (const outcome of ["succeeds", "fails"] as const) {
  test(`no pod CIDR is allocated twice while a write hangs and then ${outcome}`, async (t) => {
    const world = new World();
    for (const name of ["a", "b", "c"]) world.put(nodes, { metadata: { name } });
    const owners = () => world.list(nodes).flatMap(({ spec }) => spec.podCIDR ?? []);
    const finish = await hangFirstWrite(t, world, nodeIpamController("10.0.0.0/23"), ["a", "b", "c"]);
    assert.deepEqual(owners(), ["10.0.1.0/24"]);
    if (outcome === "fails") world.remove(nodes, "a");
    await finish(outcome);
    assert.deepEqual(owners().sort(), ["10.0.0.0/24", "10.0.1.0/24"]);
  });

  for (const type of ["CSI", "iSCSI"])
    test(`no ${type} volume is attached twice while a write hangs and then ${outcome}`, async (t) => {
      const world = new World();
      for (const [nodeName, name] of Object.entries({ a: "contested", b: "contested", c: "other" })) {
        const source =
          type === "CSI"
            ? { csi: { driver: "disks", volumeHandle: name } }
            : { iscsi: { targetPortal: "portal", iqn: name, lun: 0 } };
        const claim = world.put(persistentVolumeClaims, {
          metadata: { namespace, name },
          spec: { volumeName: name },
          status: { phase: "Bound" },
        });
        const claimRef = { namespace, name, uid: claim.metadata.uid };
        world.put(persistentVolumes, { metadata: { name }, spec: { accessModes, claimRef, ...source } });
        world.put(nodes, { metadata: { name: nodeName, annotations: { [managedAnnotation]: "true" } } });
        const volumes = [{ name, persistentVolumeClaim: { claimName: name } }];
        world.put(pods, {
          metadata: { namespace, name: nodeName },
          spec: { nodeName, containers: [], volumes },
        });
      }
      const holders = () => [
        ...world.list(volumeAttachments).map(({ spec }) => spec.nodeName),
        ...world.list(nodes).flatMap((node) => attachedTo(node).map(() => node.metadata.name)),
      ];
      const finish = await hangFirstWrite(t, world, attachDetachController(), ["a", "b", "c"]);
      assert.deepEqual(holders(), ["c"]);
      if (outcome === "fails") world.remove(pods, "default/a");
      await finish(outcome);
      assert.deepEqual(holders().sort(), [outcome === "fails" ? "b" : "a", "c"]);
    });
}

test("no PV is bound twice while a write hangs", async (t) => {
  const world = new World();
  world.put(persistentVolumes, {
    metadata: { name: "only" },
    spec: { accessModes, capacity: size },
    status: { phase: "Available" },
  });
  for (const name of ["a", "b"])
    world.put(persistentVolumeClaims, {
      metadata: { namespace, name },
      spec: { accessModes, resources: { requests: size } },
    });
  const bound = () => world.list(persistentVolumeClaims).map(({ spec }) => spec.volumeName);
  const finish = await hangFirstWrite(t, world, volumeBinderController, ["default/a", "default/b"]);
  assert.deepEqual(bound(), [undefined, "only"]);
  await finish("succeeds");
  assert.deepEqual(bound(), [undefined, "only"]);
  assert.equal(world.list(persistentVolumes)[0]?.spec.claimRef?.name, "b");
});

test("the first node gets the first pod CIDR although its kubelet writes at the same time", async (t) => {
  const world = new World();
  const node = world.put(nodes, { metadata: { name: "a" } });
  const finish = await hangFirstWrite(t, world, nodeIpamController("10.0.0.0/16"), ["a"]);
  world.put(nodes, {
    ...structuredClone(node),
    status: { conditions: [{ type: "Ready", status: "False" }] },
  });
  await finish("succeeds");
  assert.equal(world.get(nodes, undefined, "a")?.spec.podCIDR, "10.0.0.0/24");
});

/** Runs the keys for two simulated seconds. The returned function ends the first write, and runs two more. */
async function hangFirstWrite(
  t: TestContext,
  world: World,
  controller: Controller,
  keys: string[],
): Promise<(outcome: "succeeds" | "fails") => Promise<void>> {
  const clock = new SimulatedClock();
  const hanging = Promise.withResolvers<void>();
  let writes = 0;
  const write = async (resource: Resource, build: () => KubeObject): Promise<KubeObject> => {
    if (resource.plural !== "events" && writes++ === 0) await hanging.promise;
    const object = build();
    const stored = world.get(resource, object.metadata.namespace, object.metadata.name ?? "");
    if (stored?.metadata.resourceVersion !== object.metadata.resourceVersion)
      throw new StatusError("Conflict", "the object has been modified");
    return world.put(resource, object);
  };
  const patch = (resource: Resource, scope: string, name: string, _type: string, body: unknown) =>
    write(resource, () => applyMergePatch(world.get(resource, scope, name), body) as KubeObject);
  const put = (resource: Resource, object: KubeObject) => write(resource, () => object);
  const client = { create: put, update: put, patch } as unknown as ApiClient;
  const view = Object.assign(world, {
    ensure() {},
    onChange: () => () => {},
    apply() {},
  }) as unknown as SharedView;
  const logger = { debug() {}, info() {}, warn() {}, error: (text: string) => assert.fail(text) };
  const discover = () => Promise.resolve({ resources: [], failures: {} });
  const executor = new Executor({ client, view, clock, logger, fenceTerm: 1, discover });
  const loop = new ControlLoop({ controller, view, executor, clock, logger });
  loop.start();
  t.after(() => loop.stop());
  for (const key of keys) loop.add(key);
  const run = () => clock.runUntil(clock.monotonicMs() + 2000, () => 0);
  await run();
  return (outcome) => {
    if (outcome === "succeeds") hanging.resolve();
    else hanging.reject(new StatusError("ServiceUnavailable", "the webhook is down"));
    return run();
  };
}
