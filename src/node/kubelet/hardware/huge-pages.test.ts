import assert from "node:assert/strict";
import { test } from "node:test";
import { podOf } from "../plan/pod-fixture.test-support.ts";
import { hugePagesFor } from "./huge-pages.ts";

test("a pod that requests no huge pages gets none, and needs no limit on a node without them", () => {
  assert.deepEqual(hugePagesFor({ "hugepages-2Mi": 2 ** 21 }, podOf({})), [{ pageSize: "2MB", limit: 0 }]);
  assert.deepEqual(hugePagesFor({ "hugepages-2Mi": 0 }, podOf({})), []);
});
