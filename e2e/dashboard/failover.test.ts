/** Tests the dashboard in multi-node labs, including a power failure of the node that serves the page. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { launchBrowser, skipUnlessBrowser, Visitor } from "./browser.ts";
import { retype } from "./editing.ts";
import { shopInLab, tokenOf } from "./shop.ts";
import { skipUnlessSlow } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

test(
  "the page fails over to another node and shows the cluster's recovery",
  { skip: skipUnlessSlow || skipUnlessBrowser },
  async (t) => {
    t.after(() => TestLab.down());
    const lab = await shopInLab();
    const browser = await launchBrowser();
    t.after(() => browser.close());
    const leader = lab.node(await lab.leader());
    const alice = await Visitor.of(browser, `https://${leader.address}:16443`);
    await alice.go();
    await alice.signIn(await tokenOf(lab.kubectl, "alice"));
    await alice.page.getByRole("img", { name: /: standby/ }).waitFor();
    await alice.press("Check");
    await alice.page.getByText("Simulates the failure of each node").waitFor({ state: "detached" });
    await alice.press(leader.name);
    await alice.sees(/writes (resume|continue).* a standby or spare such as n\d is promoted to voter/i);
    await alice.inspect("members");

    await lab.do("kill", leader.name);
    lab.useApiServer(lab.nodes.find((each) => each !== leader)!.name);
    await alice.sees(`${leader.address}:16443 is unavailable. The dashboard has switched to`);
    await alice.sees(`Datastore member ${leader.name} is offline`);
    await alice.sees(`${leader.name} is no longer ready`);
    await alice.sees("Tolerates 1 node failure");
    await alice.inspect("healed");

    // The editor's code was not loaded before the failure, so it must come from the new node.
    await alice.page.evaluate("location.hash = '#/object/configmaps/shop/settings/yaml'");
    await retype(alice, "colour", "colour: green");
    await alice.press("Review changes");
    await alice.press("Save");
    await alice.sees("Saved settings.");
    assert.equal(
      await lab.kubectl.ok(["-n", "shop", "get", "cm", "settings", "-o", "jsonpath={.data.colour}"]),
      "green",
    );
    await alice.page.evaluate("location.hash = '#/metrics'");
    await alice.page.locator("canvas").first().waitFor();
    await alice.close();
  },
);

test(
  "the page shows a witness and detects that a node has joined",
  { skip: skipUnlessSlow || skipUnlessBrowser },
  async (t) => {
    t.after(() => TestLab.down());
    const lab = await TestLab.up(2, 0, 1);
    assert.equal((await lab.exec("n1", "enable", "dashboard")).code, 0);
    const browser = await launchBrowser();
    t.after(() => browser.close());
    const viewer = await Visitor.of(browser, `https://${lab.node("n1").address}:16443`);
    // Serve the page as it was before n2 joined.
    await viewer.page.route(
      "**/trivet/dashboard/",
      async (route) => {
        const response = await route.fetch();
        const body = (await response.text()).replace(`https://${lab.node("n2").address}:16443`, "");
        return route.fulfill({ response, body });
      },
      { times: 1 },
    );
    await viewer.go();
    await viewer.signIn(await tokenOf(lab.kubectl, "trivet-dashboard", "kube-system"));
    await viewer.page.getByRole("img", { name: /n3: witness, voter/ }).waitFor();
    await viewer.sees("A node has joined since this page was loaded.");
    await Promise.all([viewer.page.waitForEvent("load"), viewer.press("Reload")]);
    await viewer.sees("Tolerates 1 node failure");
    assert.equal(await viewer.page.getByText("A node has joined").count(), 0);
    await viewer.close();
  },
);
