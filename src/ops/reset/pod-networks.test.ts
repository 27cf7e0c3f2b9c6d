import assert from "node:assert/strict";
import { test } from "node:test";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { networksOfSandboxes } from "./pod-networks.ts";

test("a sandbox whose status fails does not hide the networks of the others", async (t) => {
  const info = JSON.stringify({ namespaces: [{ type: "network", path: "/var/run/netns/cni-1" }] });
  t.mock.method(RuntimeClient.prototype, "listSandboxes", () =>
    Promise.resolve([{ id: "broken" }, { id: "stopped" }]),
  );
  t.mock.method(RuntimeClient.prototype, "sandboxInfo", (id: string) =>
    id === "broken" ? Promise.reject(new Error("ttrpc: closed")) : Promise.resolve(info),
  );
  assert.deepEqual(await networksOfSandboxes("/nonexistent.sock"), ["/run/netns/cni-1"]);
});
