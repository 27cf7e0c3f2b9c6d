/** Compares the bootstrap objects with those of a freshly started kube-apiserver. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { readRecording } from "#lib/testing/golden.test-support.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { allKinds } from "#kube/kinds/all.ts";
import { apiServices } from "./api-services.ts";
import { flowSchemas, priorityLevels } from "./flow-control.ts";

const now = "<time>";

test("APIServices, priority levels and FlowSchemas match upstream's", () => {
  const golden = JSON.parse(readRecording("facts/bootstrap-objects.json")) as Record<string, KubeObject[]>;
  // The recording is of 1.36, which does not serve this group.
  const kinds = allKinds.filter(({ group }) => group !== "storagemigration.k8s.io");
  for (const { group, plural, objects } of [apiServices(kinds, now), priorityLevels(), flowSchemas(now)]) {
    const shapeOf = (list: readonly KubeObject[]): unknown =>
      Object.fromEntries(
        list.map(({ metadata, spec, status }) => {
          const { labels, annotations } = metadata;
          const shown = Object.keys(status ?? {}).length === 0 ? undefined : status;
          return [metadata.name, JSON.parse(JSON.stringify({ labels, annotations, spec, status: shown }))];
        }),
      );
    assert.deepEqual(shapeOf(objects), shapeOf(golden[`apis/${group}/v1/${plural}`] ?? []), plural);
  }
});
