import assert from "node:assert/strict";
import { test } from "node:test";
import { parseSetting } from "#ops/config/sources.ts";
import { initialSettings } from "./new-cluster.ts";

const parsePodFailover = (text: string) => parseSetting("pod-failover", text);

test("the pod failover time is a duration, seconds or off", () => {
  assert.deepEqual(
    ["10s", "45", "1m30s", "1.5m", "24h", "1d"].map(parsePodFailover),
    [10, 45, 90, 90, 86_400, 86_400],
  );
  assert.deepEqual([undefined, "off" as const].map(initialSettings), [{ podFailoverSeconds: 20 }, {}]);
  for (const text of ["", "0", "9s", "-20s", "20.5s", "25h", "2d", "1e3", "20 s", "soon"])
    assert.throws(() => parsePodFailover(text), /takes whole seconds from 10s to 24h/, text);
});
