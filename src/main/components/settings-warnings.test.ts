import assert from "node:assert/strict";
import { test } from "node:test";
import { start } from "./config-map-rules.test-support.ts";

test("ignored keys and stored invalid values are reported", async (t) => {
  const { configure, unchecked, status } = await start(t);
  await unchecked(() => configure("trivet-settings", { "audit-log": "true" }));
  await configure("coredns-custom", { "a.override": "whoami" });
  await configure("trivet-ingress", { "use-gzip": "true", "large-client-header-buffers": "8 1m" });
  assert.deepEqual(
    (await status()).map((each) => each.replace("ConfigMap kube-system/", "")),
    [
      'trivet-settings: data[audit-log]: Invalid value: "true": must be "on" or "off"',
      'coredns-custom: a.override, line 1 is ignored: "whoami" is not supported',
      "trivet-ingress: large-client-header-buffers is reduced to the maximum of 1m",
      "trivet-ingress: data[use-gzip]: unknown key, which is ignored",
    ],
  );
});
