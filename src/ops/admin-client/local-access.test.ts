import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { listen } from "#lib/http/loopback-servers.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { chainCases } from "#lib/tls/chains.test-support.ts";
import { withBackup } from "#ops/backup/node-backup.ts";
import { callManagement } from "./management-client.ts";
import { withAdminClient } from "./node-access.ts";

const { server: identity } = (await chainCases())[0]!;
const calls: Record<string, (dataDir: string) => Promise<unknown>> = {
  "a management call": (dataDir) => callManagement(dataDir, "GET", "status"),
  "a backup": (dataDir) => withBackup(dataDir, {}, json),
  "an API request": (dataDir) => withAdminClient(dataDir, (client) => client.getPath("/version")),
};

for (const [name, call] of Object.entries(calls))
  test(`${name} waits for the handshake of a busy local node`, async (t) => {
    const { dataDir } = await startBusyNode(t, 8_000);
    assert.deepEqual(await call(dataDir), { ok: true });
  });

test("a call to a hung local node fails", async (t) => {
  const { dataDir } = await startBusyNode(t, 20_000);
  await assert.rejects(callManagement(dataDir, "GET", "status"), /not responding/);
});

test("a call to another node fails sooner, because its host may be down", async (t) => {
  const { dataDir, endpoint } = await startBusyNode(t, 8_000);
  await assert.rejects(
    callManagement(dataDir, "GET", "status", undefined, 30_000, [endpoint]),
    /not responding/,
  );
});

async function startBusyNode(t: TestContext, handshakeMs: number) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const server = createSecureServer(identity, (_, response) => response.end('{"ok":true}'));
  server.on("connection", () => t.mock.timers.tick(handshakeMs));
  const endpoint = `https://127.0.0.1:${await listen(t, server)}`;
  const dataDir = temporaryDirectory(t);
  const kubeconfig = {
    clusters: [{ name: "local", cluster: { server: endpoint, "insecure-skip-tls-verify": true } }],
    contexts: [{ name: "local", context: { cluster: "local" } }],
  };
  writeFileSync(join(dataDir, "kubeconfig"), JSON.stringify(kubeconfig));
  return { dataDir, endpoint };
}
