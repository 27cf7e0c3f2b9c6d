import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { installCrds } from "#ingress/control/install.ts";
import { controllerName } from "#ingress/names.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { checkIngress } from "./ingress-checks.ts";

test("the checks name the Ingresses on another namespace's hostname", async () => {
  const api = new TestApi();
  assert.deepEqual(await checkIngress(api.client), { risks: [], notes: [] });
  for (const [namespace, host, year] of [
    ["b", "shop.test", 2020],
    ["a", "shop.test", 2021],
    ["c", "other.test", 2022],
  ] as const) {
    const metadata = { namespace, name: "web", creationTimestamp: `${year}-01-01T00:00:00Z` };
    api.put("ingresses", { metadata, spec: { rules: [{ host }] } });
  }
  const { risks, notes } = await checkIngress(api.client);
  assert.deepEqual(risks, []);
  assert.match(notes.join("\n"), /keep working: Ingress a\/web \(shop\.test\);/);
});

test("the checks name the add-on's Gateways that will not be accepted", async () => {
  const { client } = new TestApi();
  await installCrds(client);
  const create = (kind: string, plural: string, metadata: object, spec: object) =>
    until(() => {
      const [group, version] = ["gateway.networking.k8s.io", "v1"];
      return client.create(
        { group, version, plural },
        { apiVersion: `${group}/${version}`, kind, metadata, spec },
      );
    }, kind);
  await create("GatewayClass", "gatewayclasses", { name: "own" }, { controllerName });
  const listeners = [
    { name: "a", port: 80, protocol: "HTTP", filters: { requests: [{ type: "ExternalAuth" }] } },
  ];
  for (const name of ["own", "foreign"])
    await create(
      "Gateway",
      "gateways",
      { namespace: "default", name },
      { gatewayClassName: name, listeners },
    );
  const { risks } = await checkIngress(client);
  assert.match(risks.join("\n"), /served: Gateway default\/own \(spec\.listeners\[0\]\.filters\);/);
});
