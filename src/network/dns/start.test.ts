/** Tests the DNS server as a node starts it, with an API server and fake nameservers on loopback. */
import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { decode, encode } from "dns-packet";

import { freePort } from "#lib/testing/free-port.test-support.ts";
import { Metrics } from "#lib/base/metrics.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { events } from "#kube/kinds/resources.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { listen } from "./listener.ts";
import { startDns } from "./start.ts";

const loopback = "127.0.0.1";

test("changes to stub domains, upstreams and hosts apply immediately, despite cached responses", async (t) => {
  const { configure, addressOf, dns } = await start(t);
  const names = ["db.corp.example", "www.example"];
  const answers = async () => (await Promise.all(names.map(addressOf))).join();
  assert.equal(await answers(), "ENOTFOUND,192.0.2.1");
  const other = await startNameServer(t, { "db.corp.example": "192.0.2.2", "www.example": "192.0.2.3" });
  configure({ stubDomains: JSON.stringify({ "corp.example": [other] }) });
  await until(async () => (await answers()) === "192.0.2.2,192.0.2.1", "the stub domain");
  configure({ upstreamNameservers: JSON.stringify([other]), hosts: "192.0.2.4 db.corp.example" });
  await until(async () => (await answers()) === "192.0.2.4,192.0.2.3", "upstream and hosts");
  assert.deepEqual(await dns.resolvePtr("4.2.0.192.in-addr.arpa"), ["db.corp.example"]);
  configure({});
  await until(async () => (await answers()) === "ENOTFOUND,192.0.2.1", "the defaults");
});

test("a response is not reused after the host's nameservers have changed", async (t) => {
  const { addressOf, host } = await start(t);
  assert.equal(await addressOf("www.example"), "192.0.2.1");
  host.upstreams = [await startNameServer(t, { "www.example": "192.0.2.3", "vpn.example": "192.0.2.4" })];
  // The first server's NXDOMAIN has no SOA record, so it is not cached.
  await until(async () => (await addressOf("vpn.example")) === "192.0.2.4", "the new server");
  assert.equal(await addressOf("www.example"), "192.0.2.3");
});

test("with autopath, a pod's first query returns the result of its whole search path", async (t) => {
  const { configure, addressOf, metrics } = await start(t);
  assert.equal(await addressOf("www.example.shop.svc.cluster.local"), "ENOTFOUND");
  configure({ autopath: "true" });
  await until(
    async () => (await addressOf("www.example.shop.svc.cluster.local")) === "192.0.2.1",
    "autopath",
  );
  assert.equal(await addressOf("web.blog.shop.svc.cluster.local"), "10.43.0.7");
  assert.equal(
    await addressOf("printer.shop.svc.cluster.local"),
    "192.0.2.9",
    "the host's search domain is tried first",
  );
  assert.equal(await addressOf("nothing.shop.svc.cluster.local"), "ENOTFOUND");
  assert.equal(await addressOf("www.example.blog.svc.cluster.local"), "ENOTFOUND", "not this pod's path");
  const counter = metrics.families().find(({ name }) => name === "coredns_autopath_success_total");
  assert.equal(counter?.samples[0]?.value, 3);
});

test("the most specific alias or hosts entry wins, and wildcards spare the cluster domain", async (t) => {
  const { configure, addressOf } = await start(t);
  configure({
    hosts: "192.0.2.5 *.apps.example *.local",
    aliases: JSON.stringify({
      "login.apps.example": "web.blog.svc.cluster.local",
      "*.example": "www.example",
    }),
  });
  await until(async () => (await addressOf("login.apps.example")) === "10.43.0.7", "the alias");
  assert.deepEqual(
    await Promise.all(
      ["a.b.Apps.example", "apps.example", "nas.local", "web.blog.svc.cluster.local"].map(addressOf),
    ),
    ["192.0.2.5", "192.0.2.1", "192.0.2.5", "10.43.0.7"],
  );
});

test("coredns-custom applies until its keys are removed", async (t) => {
  const { configure, addressOf } = await start(t);
  configure({ "a.override": "rewrite name www.example web.blog.svc.cluster.local" }, "coredns-custom");
  await until(async () => (await addressOf("www.example")) === "10.43.0.7", "the rewrite");
  configure({}, "coredns-custom");
  await until(async () => (await addressOf("www.example")) === "192.0.2.1", "the upstream's answer");
});

test("with parallelUpstreams, a later server is queried although the first one answers", async (t) => {
  const { configure, addressOf } = await start(t);
  const asked: string[] = [];
  const port = await freePort();
  const second = await listen(loopback, port, (query) => void asked.push(decode(query).questions![0]!.name));
  t.after(() => second.close());
  const first = await startNameServer(t, { "www.example": "192.0.2.3" });
  configure({
    upstreamNameservers: JSON.stringify([first, `${loopback}:${port}`]),
    parallelUpstreams: "true",
  });
  await until(async () => (await addressOf("www.example")) === "192.0.2.3", "the first server's answer");
  await until(() => asked.includes("www.example"), "the query at the second server");
});

test("without upstream servers, the search for a cluster name continues", async (t) => {
  const { configure, addressOf } = await start(t);
  configure({ upstreamNameservers: JSON.stringify([`${loopback}:${await freePort()}`]) });
  await until(async () => (await addressOf("www.example")) === "ESERVFAIL", "the closed port");
  assert.equal(await addressOf("web.blog.svc.cluster.local.lan"), "ENOTFOUND");
});

for (const late of ["kube-dns", "coredns-custom"])
  test(`no name is forwarded while ${late} is being read`, async (t) => {
    const [custom, last] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const { configure, addressOf } = await start(t, {
      "coredns-custom": custom.promise,
      [late]: last.promise,
    });
    const stub = await startNameServer(t, { "www.example": "192.0.2.3" });
    configure({ "a.server": `example {\n forward . ${stub}\n}` }, "coredns-custom");
    custom.resolve();
    assert.equal(await addressOf("www.example"), "ESERVFAIL");
    last.resolve();
    await until(async () => (await addressOf("www.example")) === "192.0.2.3", "the stub domain");
  });

test("names are forwarded after all if the settings cannot be read", async (t) => {
  const { addressOf, host } = await start(t, { "kube-dns": Promise.resolve("forbidden") });
  assert.equal(await addressOf("www.example"), "ESERVFAIL");
  host.aheadMs = 10_000;
  assert.equal(await addressOf("www.example"), "192.0.2.1");
});

const privateZones = {
  "kube-dns": (server: string) => [
    { stubDomains: JSON.stringify({ example: [server] }) },
    { stubDomains: "{" },
  ],
  "coredns-custom": (server: string) => [
    { "a.server": `example {\n forward . ${server}\n}` },
    { "a.server": "example {" },
  ],
};
for (const [name, versionsFor] of Object.entries(privateZones))
  test(`the private zones of ${name} apply after a restart without the API, until it is deleted`, async (t) => {
    const file = join(temporaryDirectory(t), "dns.json");
    const first = await start(t, {}, file);
    for (const data of versionsFor(await startNameServer(t, { "www.example": "192.0.2.3" }))) {
      first.configure(data, name);
      await until(async () => (await first.addressOf("www.example")) === "192.0.2.3", "the private zone");
    }
    await until(async () => (await first.client.list(events)).items.length > 0, "the report of the typo");

    const offline = await start(t, { [name]: Promise.resolve("forbidden") }, file);
    offline.host.aheadMs = 10_000;
    assert.equal(await offline.firstAnswer("www.example"), "192.0.2.3");

    assert.equal(await (await start(t, {}, file)).firstAnswer("www.example"), "192.0.2.1");
  });

test("no name is forwarded without the API if the saved settings are corrupt", async (t) => {
  const file = join(temporaryDirectory(t), "dns.json");
  writeFileSync(file, "{");
  const { addressOf, host } = await start(t, { "kube-dns": Promise.resolve("forbidden") }, file);
  host.aheadMs = 10_000;
  assert.equal(await addressOf("www.example"), "ESERVFAIL");
});

/** Requests for a ConfigMap in `gates` wait for its promise, and fail if that has a value. */
async function start(t: TestContext, gates: Record<string, Promise<unknown>> = {}, settingsFile?: string) {
  const api = new TestApi();
  const transport: typeof api.handler = async (request) => {
    const name = new URLSearchParams(request.query).get("fieldSelector")?.split("=")[1] ?? "";
    return (await gates[name]) ? { status: 403, headers: {}, body: Buffer.of() } : api.handler(request);
  };
  const put = (plural: string, namespace: string, name: string, rest: object) =>
    api.put(plural, { metadata: { namespace, name }, ...rest });
  put("services", "blog", "web", { spec: { clusterIP: "10.43.0.7", ports: [{ port: 80 }] } });
  put("pods", "shop", "client", { spec: { nodeName: "n1" }, status: { podIPs: [{ ip: loopback }] } });
  const upstream = await startNameServer(t, {
    "www.example": "192.0.2.1",
    "printer.lan": "192.0.2.9",
    printer: "192.0.2.8",
  });
  const host = { upstreams: [upstream], aheadMs: 0 };
  const [port, metrics] = [await freePort(), new Metrics()];
  const client = createClient({ transport, userAgent: "test" });
  const server = startDns({
    client,
    nodeName: "n1",
    clusterDomain: "cluster.local",
    dnsServiceIP: "10.43.0.10",
    upstreams: async () => host.upstreams,
    hostSearches: () => Promise.resolve(["lan"]),
    settingsFile,
    avoids: () => false,
    clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + host.aheadMs },
    logger: silentLogger,
    metrics,
  });
  t.after(() => server.close());
  const listener = await listen(loopback, port, server.handle);
  t.after(() => listener.close());
  const dns = new Resolver();
  dns.setServers([`${loopback}:${port}`]);
  const addressOf = (name: string) =>
    dns.resolve4(name).then(String, ({ code }: NodeJS.ErrnoException) => code);
  await until(async () => (await addressOf("web.blog.svc.cluster.local")) === "10.43.0.7", "the zone");
  const configure = (data: object, name = "kube-dns") => put("configmaps", "kube-system", name, { data });
  const firstAnswer = (name: string) =>
    until(() => addressOf(name).then((answer) => answer !== "ESERVFAIL" && answer), "an answer");
  return { client, dns, metrics, addressOf, firstAnswer, configure, host };
}

/** Starts a fake nameserver and returns its HOST:PORT. */
async function startNameServer(t: TestContext, addresses: Record<string, string>): Promise<string> {
  const port = await freePort();
  const server = await listen(loopback, port, async (message) => {
    const { id = 0, questions = [] } = decode(message);
    const { name } = questions[0]!;
    const data = addresses[name];
    const answers = data === undefined ? [] : [{ type: "A" as const, name, ttl: 60, data }];
    return encode({ id, type: "response", flags: data === undefined ? 3 : 0, questions, answers });
  });
  t.after(() => server.close());
  return `${loopback}:${port}`;
}
