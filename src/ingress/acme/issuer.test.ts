import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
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
import type { fetchRenewalWindow, RenewalWindow } from "./renewal-info.ts";

const hosts = ["a.shop.test", "b.shop.test", "c.shop.test", "a.other.test"];
// Certificates inherit the CA's notBefore, and renewal depends on the fraction of the lifetime that has passed.
const authority = await createAuthority("ca", 1000, undefined, Date.now() - 300_000);
const minuteMs = 60_000;
const dayMs = 1440 * minuteMs;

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
  const deps = { client, clock, logger: silentLogger };
  const cache = new ObjectCache({ ...deps, clock: systemClock }, () => undefined);
  let issuer: AcmeIssuer | undefined;
  t.after(async () => {
    await issuer?.close();
    cache.stop();
    await api.close();
  });
  await client.create(builtIn.ConfigMap, { metadata: ingressMetadata, data: settings });
  await until(() => cache.isSynced && cache.get("ConfigMap", ingressKey), "the informers");
  const orders: string[] = [];
  const replaced: (string | undefined)[] = [];
  const windows = new Map<string, RenewalWindow>();
  const polls: string[] = [];
  const fetchWindow: typeof fetchRenewalWindow = async (_session, id) => {
    polls.push(id);
    return windows.get(id);
  };
  const order: typeof orderCertificate = async (
    _server,
    _key,
    { hostnames, replaces },
    _stop,
    beforeOrder,
  ) => {
    const [host = ""] = hostnames;
    await beforeOrder();
    orders.push(host);
    replaced.push(replaces);
    await faults.duringOrder();
    if (!hosts.includes(host)) throw new Error("validation failed");
    const validDays = 90 + (clock.nowMs() - Date.now()) / dayMs;
    const pair = await issue(authority, { commonName: "shop", hosts, usages: ["server"], validDays });
    return { chain: pair.certificate, key: pair.key };
  };
  return {
    client,
    clock,
    faults,
    orders,
    replaced,
    windows,
    polls,
    stored: (key: string) => cache.get("Secret", key)!,
    failures: () => readLedger(cache).failures,
    secret: (key: string) => cache.get("Secret", key)?.data,
    /** Starts a new leader. Each key is "namespace/hostname", and names the Secret. */
    async lead(...keys: string[]) {
      await issuer?.close();
      const events = { event() {}, async flush() {} };
      issuer = new AcmeIssuer(deps, cache, events, 1, new PendingCertificates(deps, cache), {
        order,
        fetchWindow,
      });
      issuer.update(
        keys.map((key) => {
          const [namespace = "", name = ""] = key.split("/");
          return { owner: { metadata: { namespace, name } }, secretName: name, hostnames: [name] };
        }),
      );
    },
    runUntil: (condition: () => unknown, stepMs = 1000) =>
      until(() => {
        if (condition()) return true;
        clock.time.step(clock.monotonicMs() + stepMs);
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

const [shop, otherShop, thirdShop] = ["default/a.shop.test", "default/b.shop.test", "default/c.shop.test"];

test("a renewal neither needs nor uses the quotas, but a copied signature and a repetition do", async (t) => {
  const { lead, runUntil, orders, failures, secret, stored, clock, client } = await startCluster(t, {
    "acme-orders-per-namespace": "1",
    "acme-certificates-per-namespace": "1",
  });
  await lead(shop);
  await runUntil(() => secret(shop));
  const { metadata, data: stringData } = stored(shop);
  clock.aheadMs += 61 * dayMs;
  await lead(shop, otherShop);
  await runUntil(() => secret(otherShop));
  assert.deepEqual(orders, ["a.shop.test", "a.shop.test", "b.shop.test"]);

  await lead();
  await client.delete(builtIn.Secret, "default", "a.shop.test");
  for (const name of ["a.shop.test", "c.shop.test"])
    await client.create(builtIn.Secret, {
      metadata: { namespace: "default", name, annotations: { ...metadata.annotations } },
      stringData,
    });
  await until(() => secret(thirdShop), "the copies");
  await lead(shop, thirdShop);
  await runUntil(() => failures()[shop] && failures()[thirdShop]);
  assert.equal(orders.length, 3);

  clock.aheadMs += 181 * minuteMs;
  await lead(shop, thirdShop);
  await runUntil(() => !failures()[shop] && failures()[thirdShop]?.includes("per week"));
  assert.deepEqual(orders.slice(3), ["a.shop.test"]);
});

test("a certificate is replaced when the server moves its renewal window forward", async (t) => {
  const { lead, runUntil, replaced, windows, polls, clock } = await startCluster(t);
  await lead(shop);
  await runUntil(() => polls.length > 0);
  const [id = ""] = polls;
  windows.set(id, { startMs: clock.nowMs() - 2, endMs: clock.nowMs() - 1 });
  await runUntil(() => polls.some((each) => each !== id), 5 * minuteMs);
  assert.deepEqual(replaced, [undefined, id]);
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
