import assert from "node:assert/strict";
import { test } from "node:test";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { networksOfSandboxes } from "./pod-networks.ts";

test("a sandbox whose status fails or hangs is reported, and does not hide the networks of the others", async (t) => {
  const deadline = new AbortController();
  const info = JSON.stringify({ namespaces: [{ type: "network", path: "/var/run/netns/cni-1" }] });
  const statuses = {
    broken: () => Promise.reject(new Error("ttrpc: closed")),
    hung: () => new Promise(() => setImmediate(() => deadline.abort())),
    stopped: () => Promise.resolve(info),
  };
  t.mock.method(AbortSignal, "timeout", () => deadline.signal);
  t.mock.method(RuntimeClient.prototype, "listSandboxes", () =>
    Promise.resolve(Object.keys(statuses).map((id) => ({ id, metadata: { namespace: "a", name: id } }))),
  );
  t.mock.method(RuntimeClient.prototype, "sandboxInfo", (id: keyof typeof statuses) => statuses[id]());
  const lines: string[] = [];
  const networks = await networksOfSandboxes("/nonexistent.sock", (line) => lines.push(line));
  assert.deepEqual(networks, ["/run/netns/cni-1"]);
  assert.deepEqual(lines, [
    "the network of pod a/broken may remain in /run/netns: ttrpc: closed",
    "the network of pod a/hung may remain in /run/netns: the request timed out or was cancelled",
  ]);
});
