/**
 * Takes the README's two dashboard screenshots, in a four-node lab where one node loses power. Needs root and Chromium.
 *
 *   sudo node_modules/.bin/node e2e/dashboard/manual-pictures.ts
 */
import { launchBrowser, Visitor } from "./browser.ts";
import { deployment, namespace, podSpec, shopInLab, tokenOf } from "./shop.ts";
import { root } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { runOnTestHost } from "../../scripts/test-host.ts";

const testHostFlag = "--on-test-host";

if (process.argv.includes(testHostFlag)) await takeScreenshots();
else process.exitCode = await runOnTestHost([process.execPath, import.meta.filename, testHostFlag]);

async function takeScreenshots(): Promise<void> {
  const browser = await launchBrowser();
  try {
    const lab = await shopInLab();
    const kubectl = (command: string) => lab.kubectl.ok(["-n", namespace, ...command.split(" ")]);
    const leader = await lab.leader();
    const survivor = lab.nodes.find(({ name }) => name !== leader)!;
    lab.useApiServer(survivor.name);
    await lab.kubectl.apply(deployment("checkout", 3, podSpec("sleep 3600")));
    const alice = await Visitor.of(browser, `https://${survivor.address}:16443`, { deviceScaleFactor: 1.5 });
    const { page } = alice;
    await alice.go("history");
    await alice.signIn(await tokenOf(lab.kubectl, "alice"));
    await kubectl('patch configmap settings -p {"data":{"colour":"red","size":"12"}}');
    await kubectl("scale deployment checkout --replicas=5");
    await kubectl("set resources deployment checkout --limits=memory=64Mi");
    await kubectl("delete secret database");
    await page.emulateMedia({ colorScheme: "light" });
    await alice.press("Refresh");
    await alice.sees("Undelete");
    await page.getByRole("slider").press("End");
    for (let step = 0; step < 5; step++) await page.getByRole("slider").press("ArrowLeft");
    await page.getByRole("slider").blur();
    await page.screenshot({ path: `${root}/docs/dashboard-time-travel.png` });
    await alice.undo("Undelete", "object restored");

    await page.emulateMedia({ colorScheme: "dark" });
    await alice.go();
    await lab.do("kill", leader);
    for (const each of [`${leader} is no longer ready`, "Tolerates 1 node failure", "2/2 deployments"])
      await alice.sees(each);
    await alice.press("Check");
    await page.getByText("Simulates the failure of each node").waitFor({ state: "detached" });
    // Wait for CPU usage to drop. The lab's nodes share this host, which is still busy from their startup.
    await alice.sees(/^CPU[1-4]?\d %$/, ".gauge");
    await page.mouse.move(0, 0);
    await page.screenshot({ path: `${root}/docs/dashboard-overview.png` });
  } finally {
    await browser.close();
    await TestLab.down();
  }
}
