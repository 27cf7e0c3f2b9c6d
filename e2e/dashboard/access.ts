/**
 * Tests the dashboard's sign-in methods and what each user is authorized to see. `alice` is an administrator's browser
 * session, and `fixture.shop` runs kubectl in the sample application's namespace.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import { test } from "node:test";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { nodes, roleBindings, serviceAccounts } from "#kube/kinds/resources.ts";
import type { ChangeHistory } from "#dashboard/protocol.ts";
import { shellPath } from "#dashboard/protocol.ts";
import { kubectlPath, skipUnlessSlow } from "../harness/harness.ts";
import { Visitor } from "./browser.ts";
import { retype } from "./editing.ts";
import type { DashboardFixture } from "./fixture.ts";
import { editorToken, object, password, tokenOf } from "./shop.ts";

export function accessCases(fixture: DashboardFixture): void {
  test("a Secret's values are hidden until the user reveals them", async () => {
    const { alice } = fixture;
    await fixture.kubectl.api.apply(
      object("v1", "Secret", "database", { data: { password: btoa(password), key: "/wD+" } }),
    );
    await alice.go("object/secrets/shop/database");
    await alice.page.getByRole("button", { name: "Show password" }).waitFor();
    assert.doesNotMatch(await alice.page.content(), new RegExp(`${password}|${btoa(password)}`));
    await alice.press("Show password");
    await alice.sees(password);
    await alice.press("Show key");
    await alice.sees("/wD+");
    await alice.inspect();
    await alice.page.getByRole("link", { name: "YAML" }).click();
    await alice.sees("The YAML is hidden because it contains the Secret's values.");
  });

  test("the dashboard's ServiceAccount is read-only, and its token is not stored in plain text", async (t) => {
    const token = await tokenOf(fixture.kubectl, "trivet-dashboard", "kube-system");
    const viewer = await Visitor.of(fixture.browser, fixture.server);
    const { page } = viewer;
    await viewer.go("object/deployments.apps/shop/web");
    await page.getByLabel("Token").fill("nonsense");
    await page.keyboard.press("Enter");
    await viewer.sees("This token is not valid.");
    await viewer.inspect("sign-in");
    await viewer.signIn(token);
    await page.getByRole("link", { name: "Logs" }).waitFor();
    await page.getByRole("link", { name: "ConfigMaps" }).waitFor();
    assert.equal(await page.getByRole("main").getByRole("button").count(), 0);
    assert.equal(await page.getByRole("link", { name: /^(Secrets|Create)$/ }).count(), 0);
    const stored = await page.evaluate<string>(
      "JSON.stringify([sessionStorage, localStorage, document.cookie, location.href])",
    );
    assert.ok(!stored.includes(token.split(".")[2]!));
    await viewer.go("history");
    await page.getByRole("slider").press("Home");
    await viewer.sees("shop/settings");
    assert.equal(await page.getByText(/shop\/database|Undelete|Roll back/).count(), 0);

    // The check is offered only for several nodes.
    await fixture.kubectl.api.apply({ apiVersion: "v1", kind: "Node", metadata: { name: "absent" } });
    t.after(() => fixture.kubectl.api.delete(nodes, "absent"));
    await viewer.go();
    await viewer.press("Check");
    await viewer.sees("Deployment shop/web", ".risks");
    await viewer.inspect();
    await viewer.press("Sign out");
    await page.getByLabel("Token").waitFor();
    await viewer.close();
  });

  test("a user signs in with their kubeconfig, starts in their namespace, and loses access when revoked", async () => {
    const { stdout } = await fixture.trivet("users", "add", "carol", "--role=view", "--namespace=shop");
    const carol = await Visitor.of(fixture.browser, fixture.server);
    await carol.go("list/pods");
    await carol.signIn(stdout);
    await carol.sees("carol");
    await carol.sees(fixture.webPod);
    await fixture.trivet("users", "revoke", "carol");
    await carol.sees("Your session has expired");
    await carol.close();
  });

  test("a Secret leaves the page when its reader is revoked or loses the permission", async (t) => {
    const { kubectl } = fixture;
    const dave = await Visitor.of(fixture.browser, fixture.server);
    t.after(() => dave.close());
    async function revealSecret(): Promise<void> {
      await dave.signIn(await editorToken(kubectl));
      await dave.press("Show password");
      await dave.sees(password);
    }
    await dave.go("object/secrets/shop/database");
    await revealSecret();
    await kubectl.api.delete(serviceAccounts, "shop/dave");
    await dave.sees("Your session has expired");
    assert.doesNotMatch(await dave.page.content(), new RegExp(`${password}|database`));
    await dave.inspect();

    await revealSecret();
    await kubectl.api.delete(roleBindings, "shop/dave");
    // Hiding the tab restarts the watch, as its timeout would within a minute.
    for (const value of [true, false])
      await dave.page
        .evaluate(`Object.defineProperty(document, "hidden", { value: ${value}, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"))`);
    await dave.sees('cannot get resource "secrets"');
    assert.doesNotMatch(await dave.page.content(), new RegExp(password));
  });

  test("unsaved edits survive an expired session", async () => {
    const { alice } = fixture;
    await alice.go("object/configmaps/shop/settings/yaml");
    await retype(alice, "size", "size: large");
    await fixture.shop("delete serviceaccount alice");
    await alice.sees("Your session has expired");
    await alice.inspect();
    await fixture.shop("create serviceaccount alice");
    await alice.signIn(await tokenOf(fixture.kubectl, "alice"));
    await alice.press("Review changes");
    await alice.press("Save");
    await alice.sees("Saved settings.");
    assert.equal(await fixture.shop("get configmap settings -o jsonpath={.data.size}"), "large");
  });

  test(
    "a single sign-on user can switch to the namespace that they have access to",
    { skip: skipUnlessSlow },
    async () => {
      await fixture.shop("create rolebinding bob --clusterrole=edit --user=bob@example.com");
      const bob = await Visitor.of(fixture.browser, fixture.server);
      await bob.go("list/pods");
      const [provider] = await Promise.all([
        bob.page.context().waitForEvent("page"),
        bob.page.getByRole("button", { name: /^Sign in with/ }).click(),
      ]);
      await provider.locator("[name=login]").fill("bob");
      await provider.locator("[name=password]").fill("any");
      await provider.keyboard.press("Enter");
      await provider.getByRole("button", { name: "Continue" }).click({ noWaitAfter: true });
      await bob.sees('cannot list resource "pods" in API group "" in the namespace "default"');
      await bob.page.getByRole("textbox", { name: "Namespace" }).fill("shop");
      await bob.page.keyboard.press("Enter");
      await bob.sees(fixture.webPod);
      await bob.close();
    },
  );

  test("a client certificate needs no sign-in", { skip: skipUnlessSlow }, async () => {
    const { cert = "", key = "" } = readKubeconfig(fixture.kubectl.kubeconfig).transport;
    const clientCertificates = [
      { origin: fixture.server, cert: Buffer.from(String(cert)), key: Buffer.from(String(key)) },
    ];
    const holder = await Visitor.of(fixture.browser, fixture.server, { clientCertificates });
    await holder.go();
    await holder.sees("Latest changes");
    await holder.close();
  });

  test("kubectl proxy needs no sign-in, and works when a page has more streams than connections", async (t) => {
    const owner = await Visitor.of(fixture.browser, await proxy(t));
    await owner.go("object/deployments.apps/shop/web");
    await owner.page.getByRole("link", { name: /^Ingress shop/ }).waitFor();
    await fixture.shop("label deployment web seen=live");
    await owner.sees("seen=live");
    await owner.page.getByRole("link", { name: "Logs" }).click();
    await owner.sees("<b>ok</b>");
    await owner.close();
  });

  test("kubectl proxy rejects shells unless --reject-paths allows them", async (t) => {
    async function startShell(server: string): Promise<Visitor> {
      const owner = await Visitor.of(fixture.browser, server);
      await owner.go(`object/pods/shop/${fixture.webPod}/shell`);
      await owner.press("Start a shell");
      return owner;
    }
    const rejected = await startShell(await proxy(t));
    await rejected.sees("kubectl proxy rejects shell requests");
    const [, paths] = /--reject-paths='(.+)'/.exec(await rejected.page.getByRole("alert").innerText())!;
    await rejected.close();
    const server = await proxy(t, `--reject-paths=${paths}`);
    const allowed = await startShell(server);
    await allowed.page.locator(".xterm-rows", { hasText: /[#$]\s/ }).waitFor();
    await allowed.close();
    const exec = await fetch(`${server}/api/v1/namespaces/shop/pods/${fixture.webPod}/exec`);
    assert.equal(await exec.text(), "Forbidden\n");
  });

  test("a cross-origin page cannot write or open a WebSocket through kubectl proxy", async (t) => {
    const server = await proxy(t);
    const site = createServer((_, response) => response.end("elsewhere")).listen(0, "127.0.0.1");
    t.after(() => site.close());
    await once(site, "listening");
    const page = await fixture.browser.newPage();
    t.after(() => page.close());
    // Browsers resolve *.localhost to loopback without DNS.
    await page.goto(`http://elsewhere.localhost:${(site.address() as AddressInfo).port}`);
    const url = `${server}/api/v1/namespaces/shop/configmaps`;
    const socket = await page.evaluate(`(async () => {
      const body = new Blob(['{"metadata":{"name":"from-elsewhere"}}']);
      await fetch("${url}", { method: "POST", mode: "no-cors", body }).catch(() => {});
      const socket = new WebSocket("${url.replace("http", "ws")}?watch=true");
      return new Promise((resolve) => (socket.onopen = socket.onerror = ({ type }) => resolve(type)));
    })()`);
    assert.equal(socket, "error");
    assert.equal(await fixture.shop("get configmap from-elsewhere --ignore-not-found"), "");
  });

  test("shells, metrics and history require authorization", async () => {
    await fixture.shop("create serviceaccount mallory");
    const [alice, mallory] = [
      await tokenOf(fixture.kubectl, "alice"),
      await tokenOf(fixture.kubectl, "mallory"),
    ];
    const request = (token: string, method: string, path: string, data?: object) =>
      fixture.alice.page.request.fetch(fixture.server + path, {
        method,
        headers: token === "" ? {} : { authorization: `Bearer ${token}` },
        ...(data && { data }),
      });
    const pod = fixture.webPod;
    const shells = shellPath({ namespace: "shop", pod, way: "exec" });
    const shell = `${shells}?id=${String(await (await request(alice, "POST", shells, { container: "main" })).json())}`;
    const apiPath = "/trivet/dashboard/api";
    for (const [code, method, path, data] of [
      [403, "POST", shells, { container: "main" }],
      [404, "GET", shell],
      [404, "POST", shell, { input: "id\n" }],
      [200, "DELETE", shell],
      [403, "GET", `${apiPath}/metrics?of=pod/shop/${pod}`],
      [403, "GET", `${apiPath}/metrics?of=api`],
      [403, "GET", `${apiPath}/load`],
      [403, "GET", `${apiPath}/pods?namespace=shop`],
      [403, "GET", `${apiPath}/usage/nodes`],
      [403, "GET", `${apiPath}/usage/pods?namespace=shop`],
    ] as const) {
      const codes = [await request(mallory, method, path, data), await request("", method, path, data)];
      assert.deepEqual(
        codes.map((each) => each.status()),
        [code, 401],
        `${method} ${path}`,
      );
    }
    assert.equal((await request(alice, "GET", shell.replace("/shop/", "/default/"))).status(), 404);
    assert.equal((await request(alice, "GET", shell)).status(), 200);
    assert.deepEqual(
      ((await (await request(mallory, "GET", `${apiPath}/past`)).json()) as ChangeHistory).changes,
      [],
    );
  });

  async function proxy(t: TestContext, ...flags: string[]): Promise<string> {
    const child = spawn(kubectlPath(), [
      "--kubeconfig",
      fixture.kubectl.kubeconfig,
      "proxy",
      "--port=0",
      ...flags,
    ]);
    t.after(() => child.kill());
    return `http://${/127\.0\.0\.1:\d+/.exec(String(await once(child.stdout, "data")))![0]}`;
  }
}
