import assert from "node:assert/strict";
import { test } from "node:test";
import project from "../../package.json" with { type: "json" };
import { nodeMajor } from "./node-packages.ts";

test("a test cluster looks for the pinned Node.js", () => {
  assert.equal(nodeMajor, Number.parseInt(project.dependencies.node));
});
