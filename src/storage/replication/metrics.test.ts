import assert from "node:assert/strict";
import { test } from "node:test";
import { formatExposition } from "#lib/base/exposition.ts";
import { replicatedVolume } from "#kube/kinds/storage/replicated-volume.test-support.ts";
import { replicationMetrics } from "./metrics.ts";

test("each volume has one phase, and a progress only during a rebuild", () => {
  const volumes = [replicatedVolume("a"), replicatedVolume("b", { phase: "Rebuilding", progress: "42%" })];
  const text = formatExposition(replicationMetrics(volumes));
  assert.deepEqual(text.match(/(?<=^trivet_replicated_volume_).*[1-9]$/gm), [
    'phase{namespace="default",persistentvolumeclaim="a",volume="a",phase="Healthy"} 1',
    'phase{namespace="default",persistentvolumeclaim="b",volume="b",phase="Rebuilding"} 1',
    'rebuild_progress_ratio{namespace="default",persistentvolumeclaim="b",volume="b"} 0.42',
  ]);
  assert.match(text, /^trivet_replicated_volumes\{phase="Rebuilding"\} 1$/m);
  assert.match(text, /^trivet_replicated_volumes\{phase="Degraded"\} 0$/m);
});
