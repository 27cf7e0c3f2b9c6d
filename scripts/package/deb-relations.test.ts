import assert from "node:assert/strict";
import { test } from "node:test";
import { debRelations } from "./deb-relations.ts";

// A Provides without a version satisfies no versioned dependency, so apt would replace these packages and remove Docker.
test("the .deb accepts each vendor's containerd and runc by name", () => {
  const groups = debRelations.DEPENDS.replaceAll(/ \(.*?\)/g, "")
    .split(", ")
    .map((group) => group.split(" | "));
  for (const installed of [
    ["containerd.io"],
    ["moby-containerd", "moby-runc"],
    ["containerd-stable", "runc-stable"],
  ])
    assert.deepEqual(
      groups
        .filter((names) => !names.some((name) => installed.includes(name)))
        .flat()
        .filter((name) => ["containerd", "runc"].includes(name)),
      [],
    );
});
