import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client } from "#kube/client/types.ts";
import { findDemoUrl } from "./demo.ts";

test("the demo's URL is on a Ready node", async () => {
  const node = (address: string, status: string) => ({
    status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status }] },
  });
  const client = {
    get: async () => ({ spec: { ports: [{ nodePort: 30080 }] } }),
    list: async () => ({ items: [node("127.0.0.2", "Unknown"), node("127.0.0.3", "True")] }),
  };
  assert.equal(await findDemoUrl(client as unknown as Client), "http://127.0.0.3:30080/");
});
