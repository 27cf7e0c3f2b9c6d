import assert from "node:assert/strict";
import { test } from "node:test";
import { istio } from "./addon-charts.ts";
import { missingCharts } from "./addons.ts";

test("a chart that is enabled is never installed again", () => {
  const missing = (istiod: object) =>
    missingCharts(istio("/data"), [
      { name: "istiod", description: "", enabled: true, running: true, ...istiod },
    ]).map(({ name }) => name);
  assert.deepEqual(missing({}), ["istio-base", "istio-ingressgateway", "istio-egressgateway"]);
  assert.ok(missing({ enabled: false, running: false }).includes("istiod"));
  assert.throws(() => missing({ running: false }), /"istiod" is enabled, but still being applied/);
  assert.throws(() => missing({ running: false, error: "no quota" }), /but failing: no quota/);
});
