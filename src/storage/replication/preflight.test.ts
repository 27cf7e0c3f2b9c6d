import assert from "node:assert/strict";
import { test } from "node:test";
import type { ApiClient } from "#kube/client/types.ts";
import { replicatedStorageAddon } from "./addon.ts";

/** Each node downloads for many calls, and then fails with its error, if it has one. Returns the printed hints. */
async function enable(errors: Record<string, string>): Promise<string> {
  const status = { conditions: [{ type: "Ready", status: "True" }] };
  let calls = 0;
  const client = {
    list: async () => ({ items: Object.keys(errors).map((name) => ({ metadata: { name }, status })) }),
    async post(_resource: unknown, _namespace: unknown, node: string) {
      if (calls++ < 150) return { state: "working" };
      return errors[node]
        ? { state: "failed", message: errors[node] }
        : { state: "done", result: { failureDomain: "" } };
    },
  };
  const addon = replicatedStorageAddon(client as unknown as ApiClient);
  await addon.prepare?.();
  return addon.nextSteps!("").join("\n");
}

test("enabling waits for slow nodes, names those without DRBD, and needs two with it", async () => {
  assert.doesNotMatch(await enable({ n1: "", n2: "" }), /warning/);
  assert.match(await enable({ n1: "", n2: "", n3: "no DRBD" }), /warning: node "n3": no DRBD/);
  await assert.rejects(enable({ n1: "", n2: "no DRBD" }), /two nodes:\s+node "n2": no DRBD/);
});
