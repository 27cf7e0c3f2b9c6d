import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { freePort, listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { withSourceClient } from "./source-client.ts";

const directory = mkdtempDisposableSync(join(tmpdir(), "trivet-kubeconfig-"));
const echo = createServer(({ url, headers: { authorization } }, response) => {
  response
    .writeHead(authorization === "Bearer expired" ? 401 : 200)
    .end(JSON.stringify(`${url} ${authorization}`));
});
const port = await listenOnFreePort(echo);
const origin = `http://127.0.0.1:${port}`;
after(() => {
  echo.close();
  directory.remove();
});

function getVersion(user: string, server = origin): Promise<unknown> {
  const path = join(directory.path, "config");
  const lines = [
    'current-context: ""',
    `clusters: [{name: c, cluster: {server: "${server}"}}]`,
    "contexts: [{name: x, context: {cluster: c, user: u}}]",
    `users: [{name: u, user: ${user}}]`,
  ];
  // PowerShell redirects output in this encoding.
  writeFileSync(path, `\uFEFF${lines.join("\r\n")}`, { encoding: "utf16le", mode: 0o600 });
  return withSourceClient({ path }, (client) => client.getPath("/version"));
}

test("sends each kind of credential, below the path of the server's URL", async () => {
  assert.equal(
    await getVersion("{token: t}", `${origin}/k8s/clusters/c/`),
    "/k8s/clusters/c/version Bearer t",
  );
  assert.equal(await getVersion("{username: a, password: b}"), "/version Basic YTpi");
  assert.equal(await getVersion("{auth-provider: {config: {id-token: i}}}"), "/version Bearer i");
});

test("runs a credential plugin again when its token expires", async () => {
  const script = `#!/bin/sh\ntoken=$1\nmkdir "$0.ran" && token=expired\nprintf '{"status":{"token":"%s"}}' $token`;
  writeFileSync(join(directory.path, "plugin"), script, { mode: 0o700 });
  assert.equal(
    await getVersion("{exec: {apiVersion: v1, command: ./plugin, args: [fresh], env: null}}"),
    "/version Bearer fresh",
  );
});

test("explains failures without quoting credentials", async () => {
  await assert.rejects(getVersion("{token: expired}"), /rejected the credentials in .*config/);
  await assert.rejects(getVersion("{token: hunter2"), /^(?!.*hunter2).*config:4: invalid YAML/s);
  await assert.rejects(getVersion("{exec: {apiVersion: v1, command: ./missing}}"), /credential plugin/);
  await assert.rejects(
    getVersion("{}", `http://127.0.0.1:${await freePort()}`),
    /check that the source is running/,
  );
});
