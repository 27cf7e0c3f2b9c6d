import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import type { Client } from "#kube/client/types.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Clock } from "#lib/base/ports.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import type { AgentContext } from "./context.ts";
import { AgentPaths } from "./paths.ts";
import { replacePodTokens } from "./token-replacement.ts";
import { TokenManager } from "./tokens.ts";
import type { Pod } from "./types.ts";
import { VolumeManager } from "./volumes/volume-manager.ts";

test("replaces every pod's token, even if a request for an old token is in flight", async (t) => {
  const { api, context, pods, replace, files } = await setUp(t);
  context.tokens.release("a");
  const inFlight = context.tokens.get(pods[0]!, {});
  api.key = "new";
  await Promise.all([replace(), inFlight]);
  assert.deepEqual(files(), ["new", "new"]);
});

test("gives up on a pod that gets no token, which keeps its old one", async (t) => {
  const { api, replace, files, warnings } = await setUp(t);
  Object.assign(api, { key: "new", deletedAccount: "a" });
  await replace();
  assert.deepEqual([files(), warnings], [["old", "new"], [{ pod: "default/a" }]]);
});

test("does not give up on pods because the API is unavailable", async (t) => {
  const { api, replace } = await setUp(t);
  const replacing = replace();
  api.isUp = false;
  await assert.rejects(replacing, /the API is down/);
});

async function setUp(t: TestContext) {
  const directory = temporaryDirectory(t);
  const api = { key: "old", isUp: true, deletedAccount: "" };
  let elapsedMs = 0;
  const clock: Clock = { ...systemClock, monotonicMs: () => elapsedMs };
  const client = {
    get: async () => assert.ok(api.isUp, "the API is down"),
    async post(_resource: unknown, _namespace: string, account: string) {
      elapsedMs += 5000;
      assert.ok(api.isUp && account !== api.deletedAccount);
      return { status: { token: api.key } };
    },
  } as unknown as Client;
  const warnings: unknown[] = [];
  const paths = new AgentPaths(directory, directory);
  const parts = {
    client,
    clock,
    paths,
    logger: { warn: (_message: string, fields: unknown) => warnings.push(fields) },
    tokens: new TokenManager(client, clock),
    plugins: { list: () => [], republish: () => true },
    meter: { volumeMount: () => () => undefined },
    node: () => ({ hostIps: [] }),
  };
  const volumes = new VolumeManager(parts as unknown as ConstructorParameters<typeof VolumeManager>[0]);
  const context = { ...parts, volumes } as unknown as AgentContext;
  const names = ["a", "b"];
  const pods = names.map((name): Pod => ({
    metadata: { name, uid: name, namespace: "default" },
    spec: {
      hostNetwork: true,
      serviceAccountName: name,
      containers: [{ name, volumeMounts: [{ name: "access", mountPath: "/access" }] }],
      volumes: [{ name: "access", projected: { sources: [{ serviceAccountToken: { path: "token" } }] } }],
    },
  }));
  for (const pod of pods) assert.deepEqual((await volumes.prepare(pod, [])).failures, []);
  return {
    api,
    context,
    pods,
    warnings,
    replace: () => replacePodTokens(context, { hasSynced: true, pods: () => pods }, "n1"),
    files: () => names.map((uid) => readFileSync(join(paths.podMemory(uid), "access/token"), "utf8")),
  };
}
