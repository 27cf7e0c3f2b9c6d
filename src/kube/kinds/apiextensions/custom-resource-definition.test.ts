import assert from "node:assert/strict";
import { test } from "node:test";
import { customResourceDefinition } from "./custom-resource-definition.ts";

test("a CRD's table row lists its served versions, and marks the storage version", () => {
  const versions = [
    { name: "v2", served: true },
    { name: "v1", served: true, storage: true },
    { name: "v1beta1" },
  ];
  const crd = {
    metadata: { name: "widgets.example.com", creationTimestamp: "2020-01-01T00:00:00Z" },
    spec: {
      group: "example.com",
      scope: "Cluster",
      names: { kind: "Widget", shortNames: ["b", "a"] },
      versions,
    },
    status: { conditions: [{ type: "Established", status: "True" }] },
  };
  const cells = (priority: number) =>
    customResourceDefinition.columns
      .filter((each) => each.priority === priority)
      .map((each) => each.cell(crd, 0));
  assert.deepEqual(cells(0), ["widgets.example.com", "Cluster", "v1(storage),v2", "2020-01-01T00:00:00Z"]);
  assert.deepEqual(cells(1), ["example.com", "Widget", "b,a", true]);
});
