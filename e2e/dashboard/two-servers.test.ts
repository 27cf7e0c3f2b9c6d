/**
 * Tests the page's failover, and sessions that outlast the node that served the page. Two API servers with dashboards
 * share one backend in this process. `failover.test.ts` has the slow variant, in which a real node loses power.
 */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import type { TestContext } from "node:test";
import { test } from "node:test";
import { storedOf } from "#apiserver/registry/stored.ts";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { startDashboard } from "#dashboard/dashboard.ts";
import { compilePage } from "#dashboard/server/compile.ts";
import { WorkerProcess } from "#dashboard/server/worker-process.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { root, waitFor } from "../harness/harness.ts";
import { launchBrowser, skipUnlessBrowser, Visitor } from "./browser.ts";
import { retype } from "./editing.ts";

const host = "127.0.0.1";
const shop = "/api/v1/namespaces/default";
const directory = temporaryDirectory();

test(
  "the page fails over, and a user signs out and in without the node that served it",
  { skip: skipUnlessBrowser },
  async (t) => {
    const [first, second] = await startServers(t);
    const { send } = second;
    async function tokenOf(name: string): Promise<string> {
      await send("POST", `${shop}/serviceaccounts`, { metadata: { name } });
      return (await send("POST", `${shop}/serviceaccounts/${name}/token`, { spec: {} })).body.status.token;
    }
    const [aliceToken, bobToken] = [await tokenOf("alice"), await tokenOf("bob")];
    await send("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
      metadata: { name: "alice" },
      roleRef: { kind: "ClusterRole", name: "cluster-admin" },
      subjects: [{ kind: "ServiceAccount", name: "alice", namespace: "default" }],
    });
    await send("POST", `${shop}/services`, { metadata: { name: "web" }, spec: { ports: [{ port: 80 }] } });
    const browser = await launchBrowser();
    t.after(() => browser.close());
    const visitor = await Visitor.of(browser, `https://${first.apiAddress}`);
    const { page } = visitor;
    await visitor.go("object/services/default/web");
    const navigations: string[] = [];
    page.on("dialog", (dialog) => navigations.push(dialog.type())).on("load", () => navigations.push("load"));
    await visitor.signIn(aliceToken);
    await Promise.all([page.context().waitForEvent("page"), visitor.press("Open 80")]);
    const linkStatus = async () =>
      (await page.request.get(`https://${first.apiAddress}${shop}/services/web:80/proxy/`)).status();
    assert.equal(await linkStatus(), 404, "the link is authorized, and the Service has no endpoints");
    await visitor.go("list/configmaps");
    await visitor.sees("Namespace", "th");

    first.setReachable(false);
    await send("POST", `${shop}/configmaps`, { metadata: { name: "settings" }, data: { colour: "blue" } });
    await visitor.sees(
      `${first.apiAddress} is unavailable. The dashboard has switched to ${second.apiAddress}.`,
    );
    await visitor.sees("settings", "tbody a");
    // The editor's code has not been loaded yet, so it must come from the second server.
    await visitor.go("object/configmaps/default/settings/yaml");
    await retype(visitor, "colour", "colour: green");
    await visitor.press("Review changes");
    await visitor.sees('data.colour: "blue" → "green"');
    await visitor.confirm("Saved settings.");
    assert.equal((await send("GET", `${shop}/configmaps/settings`)).body.data.colour, "green");

    await visitor.sees("colour: green", ".cm-line");
    await retype(visitor, "colour", "colour: unsaved");
    await visitor.sees("Unsaved: settings");
    await visitor.inspect();
    await visitor.press("Sign out");
    await visitor.sees("This page keeps 1 unsaved manifest");
    assert.doesNotMatch(await page.content(), /settings|colour/);
    assert.equal(await page.evaluate("sessionStorage.length"), 0);
    await visitor.inspect("signed-out");
    await visitor.signIn(aliceToken);
    await visitor.sees("colour: unsaved", ".cm-line");

    first.setReachable(true);
    await visitor.press("Sign out");
    await waitFor("the link on the first server to be revoked", async () => (await linkStatus()) === 403);

    // The sign-in page fails over too, and the next user gets nothing of the previous one.
    second.setReachable(false);
    await visitor.sees(`The dashboard has switched to ${first.apiAddress}.`);
    await visitor.signIn(bobToken);
    await visitor.sees('cannot get resource "configmaps"');
    assert.doesNotMatch(await page.content(), /colour|Unsaved|>Secrets</);
    assert.deepEqual(navigations, []);

    await page.addInitScript("delete JSON.rawJSON");
    await page.reload();
    await visitor.sees("This browser is too old");
    await visitor.close();
  },
);

async function startServers(t: TestContext) {
  await compilePage(root, ".ts", directory);
  const authority = await createAuthority("cluster", 1);
  const { certificate, key } = await issueCertificate(authority, {
    commonName: "api",
    organizations: [],
    hosts: [host],
    usages: ["server"],
    validDays: 1,
  });
  const tls = { host, cert: certificate, key, clientCa: authority.certificate };
  const backend = new MemoryBackend();
  const members: { name: string; apiAddress: string }[] = [];
  async function startServer(name: string) {
    const api = testServer({ backend });
    t.after(() => api.close());
    await api.ready();
    const { address } = await api.listen({ ...tls, port: 0 });
    const { apiAddress, setReachable } = await startLink(t, address.port);
    members.push({ name, apiAddress });
    const user = { name: "admin", groups: ["system:masters"] };
    const dashboard = startDashboard({
      api,
      client: createClient({ transport: api.handler, userAgent: "test", user }),
      clock: systemClock,
      logger: silentLogger,
      directory,
      isBundled: true,
      members: () => members,
      requestGc: () => undefined,
      pods: storedOf(api.registry.builtIn("", "pods")).cache,
      issuers: async () => [],
      // No view in this test starts the process.
      worker: new WorkerProcess(
        new URL("../../src/main/dashboard-process.ts", import.meta.url),
        [],
        api.handler,
      ),
    });
    t.after(() => dashboard.close());
    return { apiAddress, setReachable, send: jsonClient(api) };
  }
  return [await startServer("first"), await startServer("second")] as const;
}

/** Forwards connections to the port. The server keeps its state while it is unreachable. */
async function startLink(t: TestContext, port: number) {
  const sockets = new Set<Socket>();
  let isReachable = true;
  const link = createServer((socket) => {
    if (!isReachable) return void socket.destroy();
    sockets.add(socket);
    pipeline(socket, connect(port, host), socket, () => sockets.delete(socket));
  });
  function setReachable(value: boolean): void {
    isReachable = value;
    for (const socket of sockets) socket.destroy();
  }
  t.after(() => {
    setReachable(false);
    link.close();
  });
  return { apiAddress: `${host}:${await listenOnFreePort(link)}`, setReachable };
}
