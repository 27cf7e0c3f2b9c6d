import assert from "node:assert/strict";
import { test } from "node:test";
import { podCertificateRequests } from "#kube/kinds/resources.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { Condition } from "#kube/kinds/types/meta-v1.d.ts";
import { World } from "../transcript.test-support.ts";
import { podCertificateCleanerController } from "./pod-certificate-cleaner.ts";

test("deletes a request 15 minutes after its creation, whatever its state", () => {
  for (const types of [[], ["Issued"], ["Denied"]]) {
    const conditions = types.map((type) => ({ type }) as Condition);
    const world = new World();
    const metadata = { namespace: "shop", name: "r", creationTimestamp: timestamp(world.nowMs - 899_000) };
    world.put(podCertificateRequests, { metadata, status: { conditions } });
    assert.deepEqual(world.run(podCertificateCleanerController, "shop/r"), ["requeue after 1000 ms"]);
    world.nowMs += 1000;
    assert.deepEqual(world.run(podCertificateCleanerController, "shop/r"), [
      "delete PodCertificateRequest r",
    ]);
  }
});
