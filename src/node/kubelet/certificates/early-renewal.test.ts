import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { podIn, serviceIn } from "#addons/pod-certificates/objects.test-support.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { createInformer } from "#kube/client/informer.ts";
import { podBundleName, podSignerName } from "#kube/contracts/pod-certificates.ts";
import { services as servicesResource } from "#kube/kinds/resources.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import type { Pod } from "../types.ts";
import { EarlyRenewal } from "./early-renewal.ts";
import type { PodCertificate } from "./pod-certificate.ts";

const [first, second] = await Promise.all([createAuthority("first", 1), createAuthority("second", 1)]);
const webNames = ["web.shop.svc.cluster.local", "web.shop.svc"];

/** Watches one certificate of the first CA, which has the names of the Service `web`. */
async function start(t: TestContext) {
  const clock = new SimulatedClock();
  const api = new TestApi(clock);
  const options = { client: api.client, clock, logger: silentLogger };
  const services = createInformer({ ...options, resource: servicesResource });
  const renewal = new EarlyRenewal({ ...options, services, clusterDomain: "cluster.local" });
  t.after(() => (renewal.close(), services.stop()));
  const state = { credential: { chain: "" }, isOutdated: false, renew: () => (state.isOutdated = true) };
  const node = {
    api,
    renewal,
    sync: (pod = podIn("shop")) => renewal.check(state as unknown as PodCertificate, pod as Pod),
    publish(...authorities: KeyAndCertificate[]) {
      const trustBundle = authorities.map((each) => each.certificate).join("");
      const spec = { signerName: podSignerName, trustBundle };
      api.put("clustertrustbundles", { metadata: { name: podBundleName }, spec });
    },
    async receive(authority: KeyAndCertificate, hosts: string[]) {
      const request = { commonName: "pod", hosts, usages: ["client" as const], validDays: 1 };
      state.credential = { chain: (await issueCertificate(authority, request)).certificate };
      state.isOutdated = false;
      node.sync();
    },
    async isRenewed() {
      await clock.runUntil(clock.monotonicMs() + 1000, () => api.requests.length);
      return state.isOutdated;
    },
  };
  api.put("services", serviceIn("shop", "web"));
  node.publish(first);
  await node.receive(first, webNames);
  assert.equal(await node.isRenewed(), false);
  return node;
}

test("a certificate is renewed when the Services that select its pod change", async (t) => {
  const node = await start(t);
  node.api.put("services", serviceIn("bank", "other"));
  node.api.put("services", serviceIn("shop", "other", { selector: { app: "other" } }));
  assert.equal(await node.isRenewed(), false);
  node.api.remove("services", "shop/web");
  assert.equal(await node.isRenewed(), true);
  await node.receive(first, []);
  assert.equal(await node.isRenewed(), false);
  const pod = podIn("shop");
  node.sync({ ...pod, metadata: { ...pod.metadata, labels: { app: "other" } } });
  assert.equal(await node.isRenewed(), true);
});

test("a certificate is renewed when another CA signs, but not when one is only trusted", async (t) => {
  const node = await start(t);
  node.publish(first, second);
  assert.equal(await node.isRenewed(), false);
  node.publish(second, first);
  assert.deepEqual([await node.isRenewed(), node.renewal.isRenewing], [true, true]);
  await node.receive(second, webNames);
  assert.deepEqual([await node.isRenewed(), node.renewal.isRenewing], [false, false]);
});

test("a signer that disagrees gets two requests for each change", async (t) => {
  const node = await start(t);
  node.publish(second);
  const renewals: boolean[] = [];
  for (let round = 0; round < 4; round++) {
    renewals.push(await node.isRenewed());
    await node.receive(first, webNames);
  }
  assert.deepEqual([renewals, node.renewal.isRenewing], [[true, true, false, false], false]);
  node.api.put("services", serviceIn("shop", "later"));
  assert.equal(await node.isRenewed(), true);
});
