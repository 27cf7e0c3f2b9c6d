/**
 * Tests the dashboard's logs, shells and port links against real containers. `alice` is an administrator's browser
 * session, and `fixture.shop` runs kubectl in the sample application's namespace.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { pods as podResource } from "#kube/kinds/resources.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { skipUnlessSlow } from "../harness/harness.ts";
import type { DashboardFixture } from "./fixture.ts";
import { object, podSpec } from "./shop.ts";

export function containerCases(fixture: DashboardFixture): void {
  async function run(command: string, output: string | RegExp): Promise<void> {
    await fixture.alice.sees(/[#$]\s/, ".xterm-rows");
    await fixture.alice.page.getByLabel("Terminal").focus();
    await fixture.alice.page.keyboard.type(`${command}\n`);
    await fixture.alice.sees(output, ".xterm-rows");
  }

  test("the logs of several pods are followed, searched and downloaded, including previous containers", async () => {
    const { alice, kubectl } = fixture;
    const once = podSpec("test -e /mark/it && exec sleep 3600; touch /mark/it; echo last words; exit 3", {
      volumeMounts: [{ name: "mark", mountPath: "/mark" }],
    });
    await kubectl.api.apply(
      object("v1", "Pod", "once", { spec: { ...once, volumes: [{ name: "mark", emptyDir: {} }] } }),
    );
    await alice.go("object/deployments.apps/shop/web/logs");
    const pods = (await fixture.shop("get pods -l app=web -o jsonpath={.items[*].metadata.name}")).split(" ");
    for (const pod of pods) await alice.sees(`from ${pod} <b>ok</b>`);
    const last = Number(
      /order (\d+)/.exec(await alice.page.locator(".log > div > div").last().innerText())?.[1],
    );
    await alice.sees(`order ${last + 2} from`);
    await alice.inspect("logs");
    await alice.page.getByLabel("Search the log").fill("ORDER 1 from");
    await alice.sees(/^2 lines\./);
    const [download] = await Promise.all([alice.page.waitForEvent("download"), alice.press("Download")]);
    for (const pod of pods)
      assert.match(readFileSync(await download.path(), "utf8"), new RegExp(`order 1 from ${pod}`));
    await alice.go("object/pods/shop/once/logs");
    await alice.page.getByLabel("Previous container").check();
    await alice.sees("last words");
    await fixture.shop("delete pod once");
  });

  test("a shell survives binary output and a reload", async () => {
    const { alice } = fixture;
    await alice.go(`object/pods/shop/${fixture.webPod}/shell`);
    await alice.press("Start a shell");
    await run("kept=$((6 * 7)); printf '\\033[38;2;255;160;0mis %s\\033[m\\n' $kept", "is 42");
    await alice.inspect("shell");
    await alice.page.reload();
    await run("echo still $kept", /is 42.*still 42/);
    await run(
      "head -c 60000 /dev/urandom | tr -d '\\033\\302'; printf '\\017'; echo after $kept",
      "after 42",
    );
    await alice.page.keyboard.press("Shift+Tab");
    await alice.page.keyboard.press("Enter");
    await alice.sees("Start a shell");
  });

  test("a shell opens and receives each key once when responses are lost", async () => {
    const { alice } = fixture;
    // A browser on a node drops its connections whenever a pod starts or stops.
    const lost = new Set<string>();
    await alice.page.route(/\/shells\/|later\.js|terminal\.js/, async (route) => {
      const kind = `${route.request().method()} ${route
        .request()
        .url()
        .replace(/=.*|\?-.*/, "")
        .split("/")
        .at(-1)}`;
      if (lost.has(kind)) return route.continue();
      lost.add(kind);
      await route.fetch();
      return route.abort("connectionreset");
    });
    await alice.page.reload();
    await alice.press("Start a shell");
    await run("echo once $((1 + 1))", /# echo once \$\(\(1 \+ 1\)\)\s*once 2/);
    assert.ok(
      lost.has("POST exec") && lost.has("POST exec?id") && lost.has("GET terminal.js"),
      [...lost].join(),
    );
    await alice.page.unrouteAll({ behavior: "ignoreErrors" });
    await alice.press("Close the shell");
  });

  test("a shell opens in the container that kubectl would choose", async () => {
    const { alice, kubectl } = fixture;
    const containers = ["web", "backup"].map((name) => ({
      name,
      image: demoImage,
      command: ["sleep", "3600"],
    }));
    await kubectl.api.apply(object("v1", "Pod", "pair", { spec: { ...podSpec(""), containers } }));
    await kubectl.api.waitForReadyPod("shop/pair");
    await alice.go("object/pods/shop/pair/shell");
    // The status lists the containers by name. The menu's first entry is the selected one.
    await alice.sees(/^webbackup$/, "select");
    const annotations = { "kubectl.kubernetes.io/default-container": "backup" };
    await kubectl.api.patch(podResource, "shop/pair", { metadata: { annotations } });
    await alice.sees(/^backupweb$/, "select");
    await alice.press("Start a shell");
    await alice.sees("Container backup.");
    await alice.press("Close the shell");
    await kubectl.api.delete(podResource, "shop/pair");
  });

  test("a debug container sees the pod's processes", { skip: skipUnlessSlow }, async () => {
    const { alice } = fixture;
    await alice.go(`object/pods/shop/${fixture.webPod}/shell`);
    await alice.press("Add a debug container");
    await alice.page.getByLabel("Image").fill(demoImage);
    await alice.inspect();
    await alice.press("Debug");
    await run("kept=$((6 * 7)); cat /proc/1/cmdline", "httpd -p 8080");
    await alice.page.reload();
    await run("echo still $kept", "still 42");
    await alice.page.keyboard.type("exit\n");
    await alice.sees("The shell session ended.");
  });

  test("a port opens as a link, and its page is isolated from the dashboard", async () => {
    const { alice } = fixture;
    await alice.go("object/services/shop/web");
    const [shop] = await Promise.all([alice.page.context().waitForEvent("page"), alice.press("Open 80")]);
    await shop.getByText("shut shut shut shut").waitFor();
    assert.equal(shop.url(), `${fixture.server}/api/v1/namespaces/shop/services/web:80/proxy/`);
    assert.equal((await shop.goto(`${fixture.server}/api/v1/namespaces/shop/secrets`))?.status(), 403);
    await shop.close();
  });

  test("the page stays responsive with 50 MB of logs", { skip: skipUnlessSlow }, async () => {
    const { alice, kubectl } = fixture;
    const flood =
      "until test -e /dev/shm/go; do echo waiting; sleep 1; done; yes $(printf %0500d 0) | head -n 100000; while sleep 1; do echo the end; done";
    await kubectl.api.apply(object("v1", "Pod", "flood", { spec: podSpec(flood) }));
    await alice.go("object/pods/shop/flood/logs");
    await alice.sees("waiting");
    await fixture.shop("exec flood -- touch /dev/shm/go");
    await alice.sees("the end");
    await alice.sees("Only the last 10,000 lines are kept here");
    assert.ok((await alice.page.locator(".log > div > div").count()) < 100);
    await fixture.shop("delete pod flood");
  });
}
