/** Tests the warnings that a complete API server returns for NetworkPolicies. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { createClient } from "#kube/client/client.ts";
import type { ResourceName } from "#kube/client/types.ts";
import * as resources from "#kube/kinds/resources.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { networkPolicyWarnings } from "./plugin.ts";

const peer = (namespace: string, matchLabels = {}) => ({
  namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": namespace } },
  podSelector: { matchLabels },
});
const block = (cidr: string, ...except: string[]) => ({ ipBlock: { cidr, except } });
const from = (...peers: object[]) => ({ ingress: [{ from: peers, ports: [{ port: 80 }] }] });
const to = (ports: number[], ...peers: object[]) => ({
  egress: [{ to: peers, ports: ports.map((port) => ({ port })) }],
});
const kubeDns = peer("kube-system", { "k8s-app": "kube-dns" });

test("only rules that no alias covers get a warning", async (t) => {
  const { check } = await start(t);
  for (const spec of [{}, from(peer("ingress-nginx")), to([443, 6443]), to([53], kubeDns)])
    assert.equal(await check(spec), "");
  const warning = await check(from(peer("nginx-ingress")));
  assert.match(warning, /spec\.ingress\[0\]: does not admit/);
  const remedy = JSON.parse(/\{.*\}/.exec(warning)![0].replaceAll("\\", "")) as object;
  assert.equal(await check(from(peer("nginx-ingress"), remedy)), "");
  for (const server of [block("10.43.0.1/32"), peer("kube-system", { component: "kube-apiserver" })])
    assert.match(
      await check(to([443, 6443], server)),
      /port 16443 at the addresses of the control-plane nodes"$/,
    );
});

test("a rule gets a warning until another policy allows the traffic", async (t) => {
  const { check, create } = await start(t);
  const specs = [from(peer("nginx-ingress")), to([443], block("10.43.0.1/32"))];
  const remedy = { ...from(block("10.42.1.0/32"), block("10.42.2.0/32")), ...to([16443]) };
  await create(resources.networkPolicies, "default/other", {
    spec: { ...remedy, podSelector: { matchLabels: { app: "other" } } },
  });
  await create(resources.networkPolicies, "default/metrics", {
    spec: { ingress: [{ ports: [{ port: 9090 }] }] },
  });
  for (const spec of specs) assert.match(await check(spec), /does not (admit|allow)/);
  await create(resources.networkPolicies, "default/all", { spec: remedy });
  for (const spec of specs) assert.equal(await check(spec), "");
});

test("rules that work or mean something else get no warning", async (t) => {
  const { check, create, client } = await start(t);
  await create(resources.ingressClasses, "traefik", {
    spec: { controller: "traefik.io/ingress-controller" },
  });
  for (const spec of [
    from(peer("monitoring")),
    from({ namespaceSelector: {} }),
    from({ podSelector: { matchLabels: { app: "ingress-nginx" } } }),
    from(peer("traefik")),
    to([443]),
    to([6443, 16443]),
    to([6443], block("198.51.100.0/24")),
    to([6443], block("0.0.0.0/0", "192.0.2.0/24")),
    to([6443], peer("guest-cluster", { component: "kube-apiserver" })),
    { ...to([6443]), policyTypes: ["Ingress"] },
  ])
    assert.equal(await check(spec), "", JSON.stringify(spec));
  await client.delete(resources.nodes, undefined, "n2");
  assert.equal(await check(from(peer("nginx-ingress"))), "");
});

test("another CNI plugin has no aliases, and does not exempt DNS", async (t) => {
  const { check } = await start(t, true);
  assert.match(await check(from(peer("ingress-nginx"))), /by address/);
  assert.match(await check(to([6443])), /Allow the API in policies/);
  for (const server of [kubeDns, peer("kube-system"), { namespaceSelector: {} }])
    assert.match(await check(to([53], server)), /port 53 at 10\.43\.0\.10\/32/);
  assert.equal(await check(to([], kubeDns, block("10.43.0.10/32"))), "");
  assert.equal(await check(to([80], peer("kube-system"))), "");
});

test("a Cilium policy gets a warning if it allows DNS only at pods that do not exist", async (t) => {
  const { create, client, check } = await start(t, true);
  const resource = { group: "cilium.io", version: "v2", plural: "ciliumnetworkpolicies" };
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const crds = { group: "apiextensions.k8s.io", version: "v1", plural: "customresourcedefinitions" };
  const type = { apiVersion: "cilium.io/v2", kind: "CiliumNetworkPolicy" };
  await create(crds, `${resource.plural}.${resource.group}`, {
    spec: {
      group: resource.group,
      scope: "Namespaced",
      names: { plural: resource.plural, kind: type.kind },
      versions: [{ name: "v2", served: true, storage: true, schema }],
    },
  });
  await waitUntil(
    () =>
      client.list(resource).then(
        () => true,
        () => false,
      ),
    { timeoutMs: 10_000 },
  );
  const checkEgress = (...egress: object[]) => check({ egress }, resource, type);
  const pods = (key: string, value = "kube-dns") => ({ toEndpoints: [{ matchLabels: { [key]: value } }] });
  const host = (port: string) => ({ toEntities: ["host"], toPorts: [{ ports: [{ port }] }] });

  for (const key of ["k8s-app", "k8s:k8s-app"])
    assert.match(await checkEgress(host("80"), pods(key)), /spec\.egress\[1\]: .*toEntities: \[host\]/);
  const specs = [{ egress: [host("53")] }, { egress: [pods("k8s-app")] }];
  assert.match(await check({}, resource, { ...type, specs }), /specs\[1\]\.egress\[0\]/);
  for (const remedy of [host("53"), { toEntities: ["cluster"] }])
    assert.equal(await checkEgress(pods("k8s-app"), remedy), "");
  assert.equal(await checkEgress(pods("k8s-app", "web")), "");
  assert.equal(await checkEgress({ toEndpoints: "kube-dns" }), "");
});

async function start(t: TestContext, hasExternalCni = false) {
  const server: ApiServer = testServer({
    serviceCidr: "10.43.0.0/16",
    extraAdmission: [networkPolicyWarnings(() => server.registry, { hasExternalCni })],
  });
  t.after(() => server.close());
  await server.ready();
  let warning = "";
  const client = createClient({
    async transport(request) {
      const response = await server.handler({
        ...request,
        user: { name: "admin", groups: ["system:masters"] },
      });
      warning = String(response.headers["warning"] ?? "");
      return response;
    },
    userAgent: "test",
  });
  function create(resource: ResourceName, key: string, fields: object) {
    const [name = "", namespace] = key.split("/").toReversed();
    return client.create(resource, { metadata: { name, ...(namespace && { namespace }) }, ...fields });
  }
  await create(resources.configMaps, "kube-system/trivet-addons", { data: { ingress: "enabled" } });
  await create(resources.services, "kube-system/kube-dns", {
    spec: { clusterIP: "10.43.0.10", ports: [{ port: 53 }] },
  });
  await create(resources.endpointSlices, "default/kubernetes", {
    addressType: "IPv4",
    endpoints: [{ addresses: ["192.0.2.1"] }],
    ports: [{ port: 16443 }],
  });
  for (const n of [1, 2]) await create(resources.nodes, `n${n}`, { spec: { podCIDR: `10.42.${n}.0/24` } });
  async function check(
    spec: object,
    resource: ResourceName = resources.networkPolicies,
    fields = {},
  ): Promise<string> {
    await create(resource, "default/checked", { spec, ...fields });
    const result = warning;
    await client.delete(resource, "default", "checked");
    return result;
  }
  return { client, create, check };
}
