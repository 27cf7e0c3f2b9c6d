/**
 * Tests the dashboard's overview, lists, search and metrics, as well as keyboard use, the light theme and narrow
 * screens. `alice` is an administrator's browser session, and `fixture.shop` runs kubectl in the sample application's
 * namespace.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import { desktopViewport } from "./browser.ts";
import type { DashboardFixture } from "./fixture.ts";
import { object, podSpec } from "./shop.ts";

const longName = `${"long-".repeat(50)}end`;

export function browsingCases(fixture: DashboardFixture): void {
  test("the overview shows the same problems as trivet status", async () => {
    const { alice, kubectl } = fixture;
    await alice.go();
    await alice.sees("No problems found");
    const claim = {
      storageClassName: "gold",
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage: "1Gi" } },
    };
    await kubectl.api.apply(
      object("v1", "Pod", "huge", { spec: podSpec("true", { resources: { requests: { cpu: "999" } } }) }),
      object("v1", "Pod", "typo", { spec: podSpec("true", { image: "ngnix", imagePullPolicy: "Never" }) }),
      object("v1", "PersistentVolumeClaim", "data", { spec: claim }),
    );
    const messages = [
      "Insufficient cpu",
      "Lower the pod's requests",
      "cannot pull the image",
      'StorageClass "gold" does not exist',
      "automatic backup leaves the machine",
    ];
    for (const each of messages) await alice.sees(each);
    const { stdout } = await fixture.trivet("status");
    for (const each of messages) assert.ok(stdout.includes(each), stdout);
    await alice.page.getByRole("img", { name: /: leader$/ }).waitFor();
    await alice.inspect("overview");
    await alice.page.getByRole("group", { name: "Simulate the failure of" }).getByRole("button").click();
    await alice.sees("there is no quorum");
    await fixture.shop("delete pod/huge pod/typo pvc/data");
    await alice.sees("No problems found");
  });

  test("a crash links to its log, a failed pull shows its cause, and the pod list fits the window", async () => {
    const { alice, kubectl } = fixture;
    const name = "checkout-with-a-name-as-long-as-those-of-charts";
    // Nothing listens on this port.
    const image = "127.0.0.1:1/a-team/a-project/an-application-with-a-long-name:1.2.3";
    await kubectl.api.apply(
      object("v1", "Pod", name, { spec: podSpec("echo no database; exit 3") }),
      object("v1", "Pod", "unpulled", { spec: podSpec("true", { image }) }),
    );
    await alice.go();
    await alice.sees(/^failed to do request: .*connection refused$/, ".cause");
    await alice.page.getByRole("link", { name: "Show logs" }).click();
    await alice.sees("no database", ".log");
    await alice.go("list/pods");
    await alice.sees(/CrashLoopBackOff\d+ \(/, "tr");
    await alice.sees("Node", "th");
    assert.equal(
      await alice.page.locator(".table").evaluate((each) => each.scrollWidth - each.clientWidth),
      0,
    );
    await fixture.shop(`delete pod ${name} unpulled`);
  });

  test("a custom kind has kubectl's columns, and is live, sorted and filtered", async () => {
    const { alice, kubectl } = fixture;
    const { page } = alice;
    const version = {
      name: "v1",
      served: true,
      storage: true,
      schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
      additionalPrinterColumns: [{ name: "Price", type: "integer", jsonPath: ".price" }],
    };
    await kubectl.api.apply(
      object("apiextensions.k8s.io/v1", "CustomResourceDefinition", "teas.example.com", {
        spec: {
          group: "example.com",
          scope: "Namespaced",
          names: { kind: "Tea", plural: "teas" },
          versions: [version],
        },
      }),
    );
    await kubectl.api.waitForCondition(customResourceDefinitions, "teas.example.com", "Established");
    await alice.go("kinds");
    await page.getByRole("main").getByRole("link", { name: "Teas" }).waitFor();
    await alice.inspect("kinds");
    await page.getByRole("main").getByRole("link", { name: "Teas" }).click();
    await alice.sees("No resources found.");
    const tea = (name: string, price: number) => object("example.com/v1", "Tea", name, { price });
    await kubectl.api.apply(tea("assam", 100), tea("sencha", 9), tea(longName, 20));
    await alice.sees(longName);
    await alice.press("Price");
    const names = page.locator("tbody a");
    await names.first().getByText("sencha").waitFor();
    assert.deepEqual(await names.allTextContents(), ["sencha", longName, "assam"]);
    await page.keyboard.press("/");
    await page.keyboard.type("ssa");
    await alice.sees("1 of 3");
    const [listed] = await Promise.all([page.waitForResponse(/\/pods\?limit/), alice.go("list/pods")]);
    assert.doesNotMatch(await listed.text(), /managedFields/, "managedFields would dominate the response");
    await alice.sees(/web-.*1\/1Running.*[KM]iB/, "tr");
    await alice.inspect("list");
    await page.keyboard.press("/");
    await page.keyboard.type("app=web\n");
    await page.locator("tbody a:focus").waitFor();
    for (const key of ["ArrowDown", "l"]) await page.keyboard.press(key);
    await alice.sees("<b>ok</b>");
    await alice.sees("Teas", "nav a");

    const uid = await fixture.shop("get tea sencha -o jsonpath={.metadata.uid}");
    const ownerReferences = [{ apiVersion: "example.com/v1", kind: "Tea", name: "sencha", uid }];
    await kubectl.api.apply({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "recipe", namespace: "shop", ownerReferences },
    });
    await alice.go("object/teas.example.com/shop/sencha");
    await page.getByRole("link", { name: /^Secret recipe/ }).waitFor();
  });

  test("a long list renders only the visible rows at any scroll position", async () => {
    const { page } = fixture.alice;
    const columnDefinitions = [{ name: "Name", type: "string", description: "", priority: 0 }];
    const rows = Array.from({ length: 10_000 }, (_, at) => ({
      cells: [`n-${at}`],
      object: { metadata: { name: `n-${at}` } },
    }));
    await page.route(/limitranges\?limit/, (route) =>
      route.fulfill({ json: { kind: "Table", metadata: {}, columnDefinitions, rows } }),
    );
    await fixture.alice.go("list/limitranges");
    await fixture.alice.sees("n-0", "tbody a");
    await page.locator(".table").evaluate((table) => table.scrollTo(0, table.scrollHeight));
    await fixture.alice.sees("n-9999", "tbody a");
    assert.ok((await page.locator("tbody tr").count()) < 100);
    await page.unrouteAll();
  });

  test("an unresponsive node is reported, and the page recovers without errors", async () => {
    const { alice } = fixture;
    await alice.page.route("**/trivet/v1/status", (route) => route.abort("timedout"));
    await alice.sees("No node is responding");
    await alice.inspect("lost");
    await alice.page.unrouteAll();
    await alice.sees("Connected to");
  });

  test("a list reports a rejected watch, and catches up after an expired watch", async () => {
    const { alice } = fixture;
    let response = { status: 503, json: { message: "too busy" } as object };
    await alice.page.route(/configmaps\?watch/, (route) => route.fulfill(response));
    await alice.go("list/configmaps");
    await alice.sees("Live updates are interrupted, retrying: too busy");
    await fixture.shop("create configmap meanwhile");
    response = { status: 410, json: {} };
    await alice.sees("meanwhile");
    await alice.page.unrouteAll();
    await fixture.shop("delete configmap meanwhile");
    await alice.page.getByText(/meanwhile|too busy/).waitFor({ state: "detached" });
  });

  test("the search finds kinds, names, labels and addresses, by keyboard alone", async () => {
    const { page } = fixture.alice;
    const address = await fixture.shop("get service web -o jsonpath={.spec.clusterIP}");
    await page.keyboard.press("Control+k");
    for (const [typed, found] of [
      ["cronj", /^Kind\s*CronJobs/],
      ["senc", /^Tea\s*sencha/],
      ["app=web", /^Pod\s*web-/],
      [address, /^Service\s*web/],
    ] as const) {
      await page.getByRole("combobox", { name: "Search" }).fill(typed);
      await page.getByRole("option", { name: found }).first().waitFor();
    }
    await fixture.alice.inspect("search");
    await page.getByRole("combobox", { name: "Search" }).fill("svc web");
    await page.getByRole("option", { name: /^Service\s*web/, selected: true }).waitFor();
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "web", level: 1 }).waitFor();
  });

  test("node, pod and API metrics come from the node, and longer time ranges from Prometheus", async () => {
    const { alice, kubectl } = fixture;
    await alice.go("metrics");
    await alice.seesChart(/^CPU\. .+: current /);
    await alice.seesChart(/^API requests .*total: current [\d.]+\/s,/);
    await alice.seesChart(/^Network received\. .+: current /);
    await alice.inspect("metrics");
    const node = await fixture.shop("get nodes -o jsonpath={.items[0].metadata.name}");
    const sampled = await fixture.shop(
      `get --raw /api/v1/nodes/${node}/proxy/stats/summary?only_counters=true`,
    );
    assert.match(sampled, /"podRef".*"rxBytes"/s);
    assert.doesNotMatch(sampled, /usedBytes|containers/, "sampling must not query disks or the runtime");

    await alice.go("object/deployments.apps/shop/web/metrics");
    await alice.seesChart(/^Memory\.( [\w-]+: current [\d.]+ [KM]iB, peak [^:]+\.){2}$/);
    await alice.inspect();

    // Fake Prometheus by intercepting the browser's requests.
    await alice.page.route(/prometheus:9090\/proxy\/api\/v1\/query/, (route) => {
      const query = new URL(route.request().url()).searchParams;
      const values = [query.get("start"), query.get("end")].map((time) => [Number(time), String(7 << 20)]);
      const isMemory = query
        .get("query")!
        .startsWith('sum(container_memory_working_set_bytes{namespace="shop",pod="web-');
      return route.fulfill({ json: { data: { result: isMemory ? [{ values }] : [] } } });
    });
    // Anyone who can create a Service can pose as Prometheus, and must not be able to end the session or redirect its
    // requests.
    await alice.page.route(/locked:9090/, (route) => route.fulfill({ status: 401 }));
    await alice.page.route(/moved:9090/, (route) =>
      route.fulfill({ status: 307, headers: { location: "/version" } }),
    );
    await kubectl.api.apply(
      ...["locked", "moved", "prometheus"].map((name) => ({
        apiVersion: "v1",
        kind: "Service",
        metadata: { name, namespace: "default", labels: { app: "prometheus" } },
        spec: { ports: [{ port: 9090 }] },
      })),
    );
    await alice.go(`object/pods/shop/${fixture.webPod}/metrics`);
    await alice.seesChart(/^Memory\. used: .* requested: current 8 MiB/);
    await alice.page.getByLabel("Time range").selectOption("24");
    await alice.seesChart(/^Memory\. used: current 7 MiB,/);
    assert.equal(await alice.page.getByText("Your session has expired").count(), 0);
    await alice.page.unrouteAll();
  });

  test("pages fit a phone and a desktop at 200 % zoom, in the light theme", async () => {
    const { alice } = fixture;
    await alice.press("Toggle dark mode");
    await alice.page.setViewportSize({ width: 360, height: 760 });
    await alice.go(`object/teas.example.com/shop/${longName}`);
    await alice.sees("Price");
    await alice.inspect("phone-object");
    await alice.press("Menu");
    await alice.page.getByRole("link", { name: "Overview" }).click();
    await alice.sees("Latest changes");
    await alice.inspect("phone-overview");
    await alice.page.setViewportSize({
      width: desktopViewport.width / 2,
      height: desktopViewport.height / 2,
    });
    await alice.go("list/events");
    await alice.page.getByRole("row").nth(3).waitFor();
    await alice.inspect("zoomed-list");
    await alice.page.getByLabel("Filter").fill("deployment/web");
    await alice.page.locator("tbody a", { hasText: "deployment/web" }).first().click();
    await alice.sees("Available: True");
    await alice.page.setViewportSize(desktopViewport);
    await alice.press("Toggle dark mode");
  });
}
