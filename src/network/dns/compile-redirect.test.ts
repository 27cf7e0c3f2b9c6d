import assert from "node:assert/strict";
import { test } from "node:test";

import { roundMs } from "#network/liveness/detector.ts";
import { leases } from "./compile-redirect.ts";

test("the lease in a cluster is renewed with the pings, outlasts a stall of 400 ms, and ends within a second", () => {
  const { servingMs, renewMs } = leases.shared;
  assert.equal(renewMs, roundMs);
  assert.ok(servingMs - renewMs >= 400);
  assert.ok(servingMs < 1000);
});
