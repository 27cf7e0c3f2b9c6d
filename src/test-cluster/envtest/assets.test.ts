/** Starts the scripts the way envtest does. */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { createAuthority } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { issueForLoopback, issueForUser } from "../certificates.ts";
import { writeAssets } from "./assets.ts";
import { acquireState } from "./saved-state.ts";

const directory = mkdtempSync(join(tmpdir(), "trivet envtest's "));
after(() => rmSync(directory, { recursive: true, force: true }));

test("the directory is reused until its content changes, and kubectl gets its arguments", () => {
  const parent = join(directory, "reused");
  const assets = writeAssets(parent, { kubectl: "/bin/echo" });
  assert.equal(writeAssets(parent, { kubectl: "/bin/echo" }), assets);
  const withoutKubectl = writeAssets(parent, {});
  assert.equal(readdirSync(parent).length, 2);
  assert.equal(execFileSync(join(assets, "kubectl"), ["get", "a  b"], { encoding: "utf8" }), "get a  b\n");
  assert.equal(spawnSync(join(withoutKubectl, "kubectl")).status, 127);
  // envtest would pass any flag that starts a line of the help.
  for (const name of ["etcd", "kube-apiserver"])
    assert.match(execFileSync(join(assets, name), ["--help"], { encoding: "utf8" }), /^Trivet .*\n$/);
});

test("the API server uses envtest's keys, keeps its objects over a restart, and exits with its parent", async (t) => {
  const assets = writeAssets(directory, {});
  const [servingCa, clientCa, signer] = [
    await createAuthority("serving", 1),
    await createAuthority("clients", 1),
    await createAuthority("tokens", 1),
  ];
  const serving = await issueForLoopback(servingCa, "localhost");
  const files = {
    "apiserver.crt": serving.certificate,
    "apiserver.key": serving.key,
    "clients.crt": clientCa.certificate,
    "signer.crt": signer.certificate,
    "signer.key": signer.key,
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content);
  const [etcdPort, port] = await Promise.all([freePort(), freePort()]);
  const etcdUrl = `http://127.0.0.1:${etcdPort}`;
  const start = (program: string, ...args: string[]) => {
    const child = spawn(program, args, { cwd: directory, stdio: ["ignore", "pipe", "inherit"] });
    t.after(() => void child.kill());
    return child;
  };
  const admin = await issueForUser(clientCa, "admin", "system:masters");
  async function send(user: KeyAndCertificate | undefined, method: string, path: string, body?: object) {
    const tls = { ca: servingCa.certificate, cert: user?.certificate, key: user?.key, agent: false };
    const options = {
      host: "127.0.0.1",
      port,
      method,
      path,
      headers: { "content-type": "application/json" },
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request({ ...options, ...tls }, resolve)
        .on("error", reject)
        .end(JSON.stringify(body)),
    );
    return { status: response.statusCode, body: await text(response) };
  }
  const untilHealthy = async (check: () => Promise<{ status: number | undefined }>) => {
    const isHealthy = async () => (await check().catch(() => undefined))?.status === 200;
    assert.ok(await waitUntil(isHealthy, { timeoutMs: 60_000, intervalMs: 100 }));
  };
  const command = [
    join(assets, "kube-apiserver"),
    "--authorization-mode=RBAC",
    "--cert-dir=.",
    "--client-ca-file=clients.crt",
    "--disable-admission-plugins=ServiceAccount",
    `--etcd-servers=${etcdUrl}`,
    `--secure-port=${port}`,
    "--service-account-issuer=https://issuer.test/",
    "--service-account-key-file=signer.crt",
    "--service-account-signing-key-file=signer.key",
  ] as const;

  start(join(assets, "etcd"), "--data-dir=etcd", `--listen-client-urls=${etcdUrl}`);
  await untilHealthy(() => fetch(`${etcdUrl}/health`));
  const first = start(...command);
  await untilHealthy(() => send(undefined, "GET", "/healthz"));
  const pods = "/api/v1/namespaces/default/pods";
  const pod = { metadata: { name: "web" }, spec: { containers: [{ name: "web", image: "web" }] } };
  const created = await send(admin, "POST", pods, pod);
  assert.equal(created.status, 201, created.body);
  assert.doesNotMatch(created.body, /serviceAccountName/);
  assert.equal((await send(await issueForUser(clientCa, "guest"), "GET", pods)).status, 403);
  assert.equal(
    (await send(await issueForUser(servingCa, "admin", "system:masters"), "GET", pods)).status,
    403,
  );
  assert.match((await send(admin, "GET", "/.well-known/openid-configuration")).body, /issuer\.test/);
  await assert.rejects(acquireState(etcdUrl), /another API server is using this etcd/);
  // The controllers would have created this account.
  assert.equal((await send(admin, "GET", "/api/v1/namespaces/default/serviceaccounts/default")).status, 404);
  first.kill();
  assert.deepEqual(await once(first, "exit"), [0, null]);

  const parent = start("/bin/sh", "-c", '"$@" & wait', "sh", ...command);
  await untilHealthy(() => send(undefined, "GET", "/healthz"));
  assert.equal((await send(admin, "GET", `${pods}/web`)).body, created.body);
  parent.kill("SIGKILL");
  // The API server holds this pipe until it exits.
  await text(parent.stdout);
  await assert.rejects(send(admin, "GET", pods), { code: "ECONNREFUSED" });
});

async function freePort(): Promise<number> {
  await using server = createServer();
  return await listenOnFreePort(server);
}
