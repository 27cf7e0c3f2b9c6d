import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { createAuthority, issue } from "#cluster/pki/signing.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { builtIn } from "../control/resources.ts";
import { ObjectCache } from "../control/object-cache.ts";
import { ingressKey, ingressMetadata } from "../names.ts";
import { AcmeIssuer } from "./issuer.ts";
import { readLedger } from "./ledger.ts";
import type { orderCertificate } from "./order.ts";
import { PendingCertificates } from "./pending.ts";

const hosts = ["a.shop.test", "b.shop.test", "c.shop.test", "a.other.test"];
// Certificates inherit the CA's notBefore, and renewal depends on the fraction of the lifetime that has passed.
const pair = await issue(await createAuthority("ca", 90, undefined, Date.now() - 300_000), {
  commonName: "shop",
  hosts,
  usages: ["server"],
  validDays: 90,
});
const minuteMs = 60_000;

/** The ACME server issues certificates for `hosts`, and fails other orders. */
async function startCluster(t: TestContext, settings = {}) {
  const api = testServer();
  await api.ready();
  const faults = { rejectedPaths: /^$/, duringOrder: async (): Promise<unknown> => undefined };
  const transport: HttpHandler = async (request) => {
    if (faults.rejectedPaths.test(request.path)) throw new Error("write rejected");
    const { "trivet-fence-term": _term, ...headers } = request.headers;
    return api.handler({ ...request, headers, user: { name: "admin", groups: ["system:masters"] } });
  };
  const client = createClient({ transport, userAgent: "test" });
  const clock = new SimulatedClock();
  clock.aheadMs = Date.now() - clock.nowMs();
  const deps = { client, clock, logger: { debug() {}, info() {}, warn() {}, error() {} } };
  const cache = new ObjectCache({ ...deps, clock: systemClock }, () => undefined);
  let issuer: AcmeIssuer | undefined;
  t.after(async () => {
    await issuer?.close();
    cache.stop();
    await api.close();
  });
  await client.create(builtIn.ConfigMap, { metadata: ingressMetadata, data: settings });
  await until(() => cache.isSynced && cache.informerOf("ConfigMap")?.get(ingressKey), "the informers");
  const orders: string[] = [];
  const order: typeof orderCertificate = async (_server, _key, [host = ""], _stop, beforeOrder) => {
    await beforeOrder();
    orders.push(host);
    await faults.duringOrder();
    if (!hosts.includes(host)) throw new Error("validation failed");
    return { chain: pair.certificate, key: pair.key };
  };
  return {
    client,
    clock,
    faults,
    orders,
    failures: () => readLedger(cache).failures,
    secret: (key: string) => cache.informerOf("Secret")?.get(key)?.["data"] as object | undefined,
    /** Starts a new leader. Each key is "namespace/hostname", and names the Secret. */
    async lead(...keys: string[]) {
      await issuer?.close();
      const events = { event() {}, async flush() {} };
      issuer = new AcmeIssuer(deps, cache, events, 1, new PendingCertificates(deps, cache), order);
      issuer.update(
        keys.map((key) => {
          const [namespace = "", name = ""] = key.split("/");
          return { owner: { metadata: { namespace, name } }, secretName: name, hostnames: [name] };
        }),
      );
    },
    runUntil: (condition: () => unknown) =>
      until(() => {
        if (condition()) return true;
        clock.time.step(clock.monotonicMs() + 1000);
        return false;
      }, condition.toString()),
  };
}

test("namespaces take turns, and their order quota outlives the leader and the Ingress", async (t) => {
  const { lead, runUntil, orders, failures, clock, secret } = await startCluster(t, {
    "acme-orders-per-namespace": "2",
  });
  await lead("default/x.test", "default/y.test", "default/z.test", "kube-public/a.shop.test");
  await runUntil(() => failures()["default/z.test"]);
  assert.deepEqual(orders, ["x.test", "a.shop.test", "y.test"]);
  assert.equal(failures()["default/x.test"], "validation failed");
  await lead("default/b.shop.test");
  await runUntil(() => failures()["default/b.shop.test"]);
  assert.match(Object.values(failures()).join(), /^the namespace has reached its quota of 2 ACME orders/);
  clock.aheadMs += 180 * minuteMs;
  await lead("default/b.shop.test");
  await runUntil(() => secret("default/b.shop.test") && !failures()["default/b.shop.test"]);
});

test("a namespace gets only its share of a domain's certificates", async (t) => {
  const { lead, runUntil, failures, secret } = await startCluster(t, {
    "acme-certificates-per-namespace": "1",
  });
  await lead("default/a.shop.test", "default/b.shop.test", "default/a.other.test", "kube-public/c.shop.test");
  await runUntil(() => failures()["default/b.shop.test"]?.includes("per week for shop.test"));
  await runUntil(() => secret("default/a.other.test") && secret("kube-public/c.shop.test"));
});

for (const changesLeader of [false, true])
  test(`a certificate that cannot be stored is kept ${changesLeader ? "for the next leader" : "in memory"}`, async (t) => {
    const { lead, runUntil, orders, failures, secret, faults } = await startCluster(t);
    const key = "default/a.shop.test";
    faults.duringOrder = async () => (faults.rejectedPaths = changesLeader ? /default\/secrets/ : /secrets/);
    await lead(key);
    await runUntil(() => failures()[key]?.startsWith("failed to store"));
    if (changesLeader) await lead(key);
    faults.rejectedPaths = /^$/;
    await runUntil(() => secret(key) && !failures()[key]);
    assert.deepEqual(orders, ["a.shop.test"]);
    assert.deepEqual(secret("kube-system/trivet-ingress-acme-pending"), {});
  });

test("a Secret that a user creates during the order is not replaced", async (t) => {
  const { lead, runUntil, secret, faults, client } = await startCluster(t);
  const stringData = { "tls.crt": "user certificate" };
  faults.duringOrder = async () =>
    secret("default/a.shop.test") ??
    client.create(builtIn.Secret, { metadata: { namespace: "default", name: "a.shop.test" }, stringData });
  await lead("default/a.shop.test", "default/b.shop.test");
  await runUntil(() => secret("default/b.shop.test"));
  assert.deepEqual(secret("default/a.shop.test"), stringData);
});
