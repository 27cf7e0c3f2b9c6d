import assert from "node:assert/strict";
import { test } from "node:test";
import { debRelations } from "./deb-relations.ts";

// Installing Debian's containerd would start its service, or remove Docker's.
test("the .deb installs no containerd or runc, and keeps an installed one from being removed", () => {
  assert.doesNotMatch(`${debRelations.DEPENDS} ${debRelations.RECOMMENDS}`, /containerd|runc/);
  for (const name of ["containerd", "containerd.io", "moby-containerd", "runc", "runc-stable"])
    assert.ok(debRelations.SUGGESTS.split(/[ ,]/).includes(name), name);
});
