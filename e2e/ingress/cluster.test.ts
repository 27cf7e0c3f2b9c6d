/**
 * Tests the `ingress` add-on on a control-plane node and a worker, with curl, openssl and a browser as external
 * clients.
 */
import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { providedRoot } from "#ingress/node/installation.ts";
import { gatewayGroup } from "#ingress/plan/gateway-api.ts";
import type { Ingress } from "#ingress/plan/view.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { customResourceDefinitions, ingresses, services } from "#kube/kinds/resources.ts";
import { ingressPrograms } from "../../scripts/test-programs/ingress.ts";
import { loadBalancerService, fetchPage, webPod } from "../network/addresses/web.ts";
import { launchBrowser, skipUnlessBrowser } from "../dashboard/browser.ts";
import { must, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { sendRequest } from "./clients.ts";
import { filter, gateway, route, rule } from "./scenarios.ts";
import { skipUnlessNginx } from "./stage.ts";
import { TestLab } from "../harness/lab.ts";

const gateways: Resource = {
  group: gatewayGroup,
  version: "v1",
  plural: "gateways",
  kind: "Gateway",
  namespaced: true,
};

/** Returns 0 if there is no response. */
async function statusAt(address: string, hostname = "demo.test"): Promise<number> {
  const options = { host: address, localAddress: undefined, signal: AbortSignal.timeout(5000) };
  return (await sendRequest(`${hostname}/`, options)).status;
}

async function forwardedAt(address: string): Promise<string> {
  return (await fetchPage(address, 80, undefined, "/cgi-bin/forwarded")).trim();
}

function publishedBy({ status }: Ingress): string {
  return (status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip).join();
}

function addressOf({ status }: KubeObject): string | undefined {
  return (
    (status as { addresses?: { value: string }[] } | undefined)?.addresses
      ?.map(({ value }) => value)
      .join() || undefined
  );
}

/** Returns the PID of the nginx master process in the node's PID namespace. */
function masterPid(dir: string): string {
  return readFileSync(join(dir, "run/nginx.pid"), "utf8").trim();
}

test("every node serves Ingresses", { skip: skipUnlessRoot || skipUnlessNginx }, async (context) => {
  const lab = await TestLab.up(1, 1);
  context.after(() => TestLab.down());
  const { api, kubectl, nodes } = lab;
  const [first, worker] = [nodes[0]!, nodes[1]!];
  const pool = [first.address.replace(/\d+$/, "200"), first.address.replace(/\d+$/, "201")] as const;
  const client = first.address.replace(/\d+$/, "1");
  const dirs = nodes.map(({ dataDir }) => join(dataDir, "ingress"));
  const trivet = async (node: string, ...args: string[]): Promise<void> => {
    const { code, stdout, stderr } = await lab.exec(node, ...args);
    assert.equal(code, 0, stdout + stderr);
  };
  const waitUntilPublished = (...addresses: string[]): Promise<boolean> =>
    api.waitFor(ingresses, "demo", addresses.join(), (demo) => publishedBy(demo) === addresses.join());
  const forceRedirect = (value: "true" | null): Promise<unknown> =>
    api.patch(ingresses, "demo", {
      metadata: { annotations: { "nginx.ingress.kubernetes.io/force-ssl-redirect": value } },
    });
  const waitUntilServed = (address: string): Promise<true> =>
    waitFor(`the demo at ${address}`, async () => (await statusAt(address)) === 200);

  await context.test(
    "enable fails and changes nothing if neither nginx nor a package mirror is available",
    async () => {
      if (existsSync("/usr/lib/nginx/modules/ngx_stream_js_module.so")) return;
      const { code, stderr } = await lab.exec(first.name, "enable", "ingress");
      assert.notEqual(code, 0);
      assert.match(stderr, /failed to download nginx.*\/usr\/local\/lib\/trivet-nginx/);
      const crds = await api.list(customResourceDefinitions);
      assert.doesNotMatch(crds.map(({ metadata }) => metadata.name).join(), /gateway/);
    },
  );

  await context.test("every node routes a hostname to its pod, with TLS and HTTP/2", async () => {
    // The remedy for distributions without nginx's Lua module. Lab hosts share /usr/local.
    context.after(() => rmSync(providedRoot, { recursive: true, force: true }));
    cpSync(ingressPrograms.nginxTree, providedRoot, { recursive: true, verbatimSymlinks: true });
    await trivet(first.name, "demo");
    await trivet(first.name, "enable", "ingress");
    await kubectl.ok(["create", "ingress", "demo", "--rule=demo.test/*=trivet-demo:80"]);
    for (const { address } of nodes) await waitUntilServed(address);
    await waitUntilPublished(first.address, worker.address);
    const flags = ["-sk", "--noproxy", "*", "-m5", "-o/dev/null", "-w%{http_code}/%{http_version}"];
    assert.equal(
      await must("curl", [...flags, "--connect-to", `::${worker.address}:`, "https://demo.test"]),
      "200/2",
    );
    const shown = await must("openssl", [
      "s_client",
      "-connect",
      `${worker.address}:443`,
      "-servername",
      "demo.test",
    ]);
    assert.match(shown, /Trivet ingress placeholder/);
    assert.match(await kubectl.ok(["get", "gatewayclass"]), /trivet +trivet.dev\/ingress +True/);
  });

  await context.test("a pod on another node receives the client's address", async () => {
    await api.apply(webPod("web", first.name), loadBalancerService("web", 80, { type: "ClusterIP" }));
    await kubectl.ok(["create", "ingress", "web", "--rule=/cgi-bin*=web:80", "--rule=web.test/*=web:80,tls"]);
    await waitFor("the client's address", async () => (await forwardedAt(worker.address)) === client);
  });

  await context.test("a NetworkPolicy for ingress-nginx admits the proxy of another node", async () => {
    const from = [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "ingress-nginx" } } }];
    await api.apply({
      apiVersion: "networking.k8s.io/v1",
      kind: "NetworkPolicy",
      metadata: { name: "web" },
      spec: { podSelector: { matchLabels: { app: "web" } }, ingress: [{ from, ports: [{ port: 8080 }] }] },
    });
    for (const { name } of nodes)
      await waitFor("the rules", async () =>
        (await lab.do("exec", name, "--", "nft", "list", "ruleset")).includes("dport 8080 snat"),
      );
    assert.equal(await forwardedAt(worker.address), client);
  });

  await context.test(
    "a browser is redirected to HTTPS and uses HTTP/2",
    { skip: skipUnlessBrowser },
    async () => {
      await using browser = await launchBrowser(
        "--no-proxy-server",
        `--host-resolver-rules=MAP web.test ${worker.address}`,
      );
      const tab = await browser.newPage({ ignoreHTTPSErrors: true });
      await tab.goto("http://web.test/cgi-bin/forwarded");
      assert.equal(tab.url(), "https://web.test/cgi-bin/forwarded");
      assert.equal((await tab.innerText("body")).trim(), client);
      assert.equal(await tab.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"), "h2");
    },
  );

  await context.test("no request fails while a node's process is killed and restarted", async () => {
    const master = masterPid(dirs[1]!);
    const statuses = new Set<number>();
    let isBack = false;
    const restart = lab.do("kill", "--keep-pods", worker.name).then(() => lab.do("start", worker.name));
    void restart.finally(() => (isBack = true));
    while (!isBack) {
      statuses.add(await statusAt(worker.address));
      await delay(20);
    }
    await restart;
    assert.deepEqual([...statuses], [200]);
    await forceRedirect("true");
    await waitFor("the change", async () => (await statusAt(worker.address)) === 308);
    assert.equal(masterPid(dirs[1]!), master);
    await forceRedirect(null);
  });

  await context.test("an adopted proxy that loses its master is replaced", async () => {
    const master = masterPid(dirs[1]!);
    await lab.do("exec", worker.name, "--", "sh", "-c", `kill -9 ${master}`);
    await waitFor("another master", () => masterPid(dirs[1]!) !== master);
    await waitUntilServed(worker.address);
  });

  await context.test(
    "a second Gateway on the same port gets a cluster IP, and later an address from the pool",
    async () => {
      const redirect = { filters: [filter("RequestRedirect", { hostname: "first.test" })] };
      const items = [
        gateway("gw"),
        gateway("late"),
        route("first", [redirect]),
        route("late", [rule("/", "trivet-demo")], { parents: ["late"] }),
      ];
      await api.apply(...items.map((each) => ({ apiVersion: `${gatewayGroup}/v1`, ...each })));
      const clusterIP = await api.waitFor(gateways, "late", "its cluster address", addressOf);
      const fromPod = [
        "exec",
        "deploy/trivet-demo",
        "--",
        "timeout",
        "2",
        "wget",
        "-qO/dev/null",
        `http://${clusterIP}/`,
      ];
      // Each node is an endpoint.
      await waitFor("a response from the Gateway", async () => (await kubectl.run(fromPod)).code === 0);
      for (let round = 0; round < 4; round++) await kubectl.ok(fromPod);
      await trivet(first.name, "enable", "loadbalancer", `${pool[0]}-${pool[1]}`);
      await api.waitFor(gateways, "late", "the pool's address", (late) => addressOf(late) === pool[0]);
      await waitFor("a response from the Gateway", async () => (await statusAt(pool[0], "any.test")) === 200);
      assert.equal(await statusAt(worker.address, "any.test"), 302);
    },
  );

  await context.test(
    "the ingress Service gets an address from the pool when its type is LoadBalancer",
    async () => {
      const address = pool[1];
      const spec = { type: "LoadBalancer", externalTrafficPolicy: "Local" };
      await api.patch(services, "kube-system/trivet-ingress", { spec });
      await waitUntilPublished(address);
      await waitUntilServed(address);
      assert.equal(await forwardedAt(address), client);
    },
  );

  await context.test("reset and disable stop the proxies", async () => {
    await trivet(worker.name, "reset", "--yes");
    assert.equal(await statusAt(worker.address), 0);
    await trivet(first.name, "disable", "ingress");
    await waitFor("the proxy to stop", () => !existsSync(dirs[0]!));
    assert.equal(await statusAt(first.address), 0);
    assert.equal(publishedBy(await api.get(ingresses, "demo")), "");
    await api.waitForList(services, {}, "the Gateway's Service to be finalized", (found) =>
      found.every(({ metadata }) => !metadata.name?.includes("gateway-late")),
    );
  });
});
