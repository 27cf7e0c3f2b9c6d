import assert from "node:assert/strict";
import { test } from "node:test";
import { viewIndexes } from "./indexes.ts";

test("indexes ignore metadata-only custom resources that share the name of a built-in kind", () => {
  for (const kind of ["Pod", "Node", "VolumeAttachment", "ResourceSlice"])
    for (const index of ["podBlock", "devices", "claims", "node"])
      assert.deepEqual(viewIndexes[index]!({ apiVersion: "acme.io/v1", kind, metadata: { name: "a" } }), []);
});

test("the job index holds only pods", () => {
  const ownerReferences = [{ apiVersion: "batch/v1", kind: "Job", name: "j", uid: "1", controller: true }];
  const metadata = { namespace: "n", name: "a", ownerReferences };
  assert.deepEqual(viewIndexes["job"]!({ kind: "Pod", metadata }), ["n/j"]);
  assert.deepEqual(viewIndexes["job"]!({ kind: "Secret", metadata }), []);
});
