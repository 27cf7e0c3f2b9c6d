/**
 * Tests the dashboard in a real browser against one real node. The cases in `dashboard/` run in order and take a
 * screenshot of each page. `pictures.ts` stores and compares the screenshots.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { launchBrowser, skipUnlessBrowser, Visitor } from "./browser.ts";
import { editingCases } from "./editing.ts";
import { historyCases } from "./history.ts";
import { containerCases } from "./containers.ts";
import { browsingCases } from "./browsing.ts";
import { prometheusCases } from "./prometheus.ts";
import { volumeCases } from "./volumes.ts";
import { accessCases } from "./access.ts";
import type { DashboardFixture } from "./fixture.ts";
import { namespace, deployShop, tokenOf } from "./shop.ts";
import { Kubectl, launcher, run, skipUnlessSlow, skipUnlessRoot } from "../harness/harness.ts";
import { clientId, startIdentityProvider } from "../api/oidc/identity-provider.ts";

const dataDir = "/var/lib/trivet-e2e-dashboard";
const server = "https://127.0.0.1:16443";

describe("the dashboard", { skip: skipUnlessRoot || skipUnlessBrowser }, () => {
  const home = mkdtempSync("/tmp/trivet-dashboard-");
  const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
  const cleanups: (() => unknown)[] = [() => rmSync(home, { recursive: true })];
  const fixture = {
    server,
    kubectl,
    trivet: (...args) =>
      run(launcher, args, { env: { TRIVET_DATA_DIR: dataDir, HOME: home, SUDO_USER: "root" } }),
    shop: (words) => kubectl.ok(["-n", namespace, ...words.split(" ")]),
  } as DashboardFixture;
  async function trivet(...args: string[]): Promise<void> {
    const { code, stderr } = await fixture.trivet(...args);
    assert.equal(code, 0, stderr);
  }

  before(async () => {
    const hooks = { after: (cleanup: unknown) => void cleanups.push(cleanup as () => unknown) };
    const { url, ca } = await startIdentityProvider(hooks, `${server}/trivet/dashboard/`);
    const issuer = { url, certificateAuthority: ca, audiences: [clientId] };
    const jwt = [{ issuer, claimMappings: { username: { claim: "email", prefix: "" } } }];
    const config = join(home, "authentication.json");
    writeFileSync(
      config,
      JSON.stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "AuthenticationConfiguration", jwt }),
    );
    // Chromium aborts page loads when its host's addresses change, so pods' interfaces get no link-local address.
    const addressMode = "/proc/sys/net/ipv6/conf/default/addr_gen_mode";
    const formerMode = readFileSync(addressMode);
    cleanups.push(() => writeFileSync(addressMode, formerMode));
    writeFileSync(addressMode, "1");
    cleanups.push(() => trivet("reset", "--yes"));
    await trivet("up", "--authentication-config", config);
    await deployShop(kubectl, 2);
    fixture.webPod = await fixture.shop("get pods -l app=web -o jsonpath={.items[0].metadata.name}");
    fixture.browser = await launchBrowser();
    cleanups.push(() => fixture.browser.close());
    fixture.alice = await Visitor.of(fixture.browser, server);
  });
  after(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  });

  const status = async () => (await fixture.alice.page.request.get(`${server}/trivet/dashboard/`)).status();

  test("is served once it is enabled", async () => {
    assert.equal(await status(), 403);
    await trivet("enable", "dashboard");
    await fixture.alice.go();
    await fixture.alice.signIn(await tokenOf(kubectl, "alice"));
    await fixture.alice.sees("Overview");
  });

  browsingCases(fixture);
  editingCases(fixture);
  historyCases(fixture);
  containerCases(fixture);
  prometheusCases(fixture);
  accessCases(fixture);
  volumeCases(fixture);

  test(
    "draining a node respects PodDisruptionBudgets, and the node can be uncordoned",
    { skip: skipUnlessSlow },
    async () => {
      const { alice } = fixture;
      await fixture.shop("create poddisruptionbudget web --selector=app=web --min-available=2");
      await alice.go("list/nodes");
      await alice.page.locator("tbody a").click();
      await alice.sees(fixture.webPod);
      await alice.inspect("node");
      await alice.press("Drain");
      await alice.sees("This cordons the node");
      await alice.inspect();
      await alice.press("Drain");
      await alice.sees("would violate the pod's disruption budget");
      await fixture.shop("delete poddisruptionbudget web");
      await alice.sees(/Drained \S+\./);
      await alice.press("Uncordon");
      await alice.sees(/Uncordoned \S+\./);
    },
  );

  test("is removed when it is disabled", async () => {
    await trivet("disable", "dashboard");
    assert.equal(await status(), 403);
    assert.equal(
      (await kubectl.run(["-n", "kube-system", "get", "serviceaccount", "trivet-dashboard"])).code,
      1,
    );
    await fixture.alice.close();
  });
});
