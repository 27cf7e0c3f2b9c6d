/** The ways to sign in, and what each user is shown. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { readKubeconfig } from "#client/kubeconfig.ts";
import { kubectlPath, skipUnlessLong } from "../harness.ts";
import { Visitor } from "./browser.ts";
import { retype } from "./changing.ts";
import type { Scene } from "./scene.ts";
import { password, tokenOf } from "./shop.ts";

export function rightsCases(scene: Scene): void {
  test("a Secret is covered until it is asked for", async () => {
    const { alice } = scene;
    await alice.go("object/secrets/shop/database");
    await alice.page.getByRole("button", { name: "Show password" }).waitFor();
    assert.doesNotMatch(await alice.page.content(), new RegExp(`${password}|${btoa(password)}`));
    await alice.press("Show password");
    await alice.sees(password);
    await alice.page.getByRole("link", { name: "YAML" }).click();
    await alice.sees("The YAML of a Secret has its values in it.");
  });

  test("the dashboard's own account only looks, and its token is nowhere in clear", async () => {
    const token = await tokenOf(scene.kubectl, "trivet-dashboard", "kube-system");
    const viewer = await Visitor.of(scene.browser, scene.server);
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
    assert.equal(await page.getByText(/shop\/database|Bring back|Roll back/).count(), 0);
    await viewer.press("Sign out");
    await page.getByLabel("Token").waitFor();
    await viewer.close();
  });

  test("a session that ends loses nothing that was typed", async () => {
    const { alice } = scene;
    await alice.go("object/configmaps/shop/settings/yaml");
    await retype(alice, "size", "size: large");
    await scene.shop("delete serviceaccount alice");
    await alice.sees("Your session has ended");
    await scene.shop("create serviceaccount alice");
    await alice.signIn(await tokenOf(scene.kubectl, "alice"));
    await alice.press("Review changes");
    await alice.press("Save");
    await alice.sees("settings is saved.");
    assert.equal(await scene.shop("get configmap settings -o jsonpath={.data.size}"), "large");
  });

  test("the cluster's sign-on leads to the user's own namespace", { skip: skipUnlessLong }, async () => {
    await scene.shop("create rolebinding bob --clusterrole=edit --user=bob@example.com");
    const bob = await Visitor.of(scene.browser, scene.server);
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
    await bob.sees(await scene.webPod());
    await bob.close();
  });

  test("a certificate needs no sign-in", { skip: skipUnlessLong }, async () => {
    const { cert = "", key = "" } = readKubeconfig(scene.kubectl.kubeconfig).transport;
    const clientCertificates = [
      { origin: scene.server, cert: Buffer.from(String(cert)), key: Buffer.from(String(key)) },
    ];
    const holder = await Visitor.of(scene.browser, scene.server, { clientCertificates });
    await holder.go();
    await holder.sees("Latest changes");
    await holder.close();
  });

  test("nor does kubectl proxy, through which a page has more streams than connections", async (t) => {
    const proxy = spawn(kubectlPath(), ["--kubeconfig", scene.kubectl.kubeconfig, "proxy", "--port=0"]);
    t.after(() => proxy.kill());
    const [address] = /127\.0\.0\.1:\d+/.exec(String(await once(proxy.stdout, "data")))!;
    const owner = await Visitor.of(scene.browser, `http://${address}`);
    await owner.go("object/deployments.apps/shop/web");
    await owner.page.getByRole("link", { name: /^Ingress shop/ }).waitFor();
    await scene.shop("label deployment web seen=live");
    await owner.sees("seen=live");
    await owner.page.getByRole("link", { name: "Logs" }).click();
    await owner.sees("<b>ok</b>");
    await owner.close();
  });
}
