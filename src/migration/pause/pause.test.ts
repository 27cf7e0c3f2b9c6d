import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, ResourceName } from "#kube/client/types.ts";
import { nameOf } from "#migration/plan/inventory.ts";
import { make, ownedBy, snapshot } from "#migration/plan/objects.test-support.ts";
import { planPause } from "./pause-plan.ts";
import { stopApplications } from "./pause.ts";

test("a network volume is detached before the pods of its storage system stop", async () => {
  const storage = { server: { hostPath: { path: "/srv" } }, app: { csi: { driver: "disks.example.com" } } };
  const cluster = snapshot(
    ...Object.entries(storage).flatMap(([name, spec]) => [
      make(`PersistentVolume ${name}`, { spec }),
      make(`PersistentVolumeClaim a/${name}`, { spec: { volumeName: name } }),
      make(`ReplicaSet a/${name}`),
      make(
        `Pod a/${name}`,
        { spec: { containers: [], volumes: [{ persistentVolumeClaim: { claimName: name } }] } },
        ownedBy(`ReplicaSet a/${name}`),
      ),
    ]),
  );
  const events: string[] = [];
  const attachments = [{ spec: { source: { persistentVolumeName: "app" } } }];
  const source = {
    delete: (_resource: ResourceName, _namespace: string, name: string) => Promise.resolve(events.push(name)),
    list({ plural }: ResourceName) {
      const pods = cluster.objects.filter((each) => each.kind === "Pod" && !events.includes(nameOf(each)));
      if (plural === "pods") return Promise.resolve({ items: pods });
      if (attachments.length === 0) events.push("detached");
      return Promise.resolve({ items: attachments.splice(0) });
    },
  };
  await stopApplications(source as unknown as Client, planPause(cluster), "id", {
    timeoutMs: 60_000,
    onProgress() {},
  });
  assert.deepEqual(events, ["app", "detached", "server"]);
});
