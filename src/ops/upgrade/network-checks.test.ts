import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { checkNetwork } from "./network-checks.ts";

const settings = { clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" };
const named = (name: string, spec: object) => ({
  metadata: { namespace: "a", name, labels: { name } },
  spec,
});
const namesIn = (findings: string[]) => findings.map((each) => /^[^;]*?: (.*?); /.exec(each)?.[1]);

test("the check names the machines that route to pods or Services, until the setting admits them", async () => {
  const api = new TestApi();
  const pairs = [
    ["192.0.2.1", "10.43.0.5"],
    ["10.42.1.4", "10.42.0.5"],
    ["192.0.2.6", "192.0.2.1"],
    ["192.0.2.7", "10.42.0.5"],
    ["198.51.100.8", "10.43.0.10"],
  ] as const;
  const traffic = {
    ownAddresses: ["192.0.2.1"],
    flows: pairs.map(([source, destination]) => ({ source, destination })),
  };
  const risks = async () => namesIn((await checkNetwork(api.client, settings, traffic)).risks);
  assert.deepEqual(await risks(), ["192.0.2.7, 198.51.100.8"]);
  const metadata = { namespace: "kube-system", name: "trivet-settings" };
  api.put("configmaps", { metadata, data: { "direct-routing": "192.0.2.0/24, 198.51.100.8/32" } });
  assert.deepEqual(await risks(), []);
});

test("the check names the pods that lose outside names, and the Services with external IPs", async () => {
  const api = new TestApi();
  api.put("networkpolicies", named("deny", { podSelector: {}, policyTypes: ["Egress"] }));
  const dnsRule = { policyTypes: ["Egress"], egress: [{ ports: [{ protocol: "UDP", port: 53 }] }] };
  api.put("networkpolicies", named("dns", { podSelector: { matchLabels: { name: "open" } }, ...dnsRule }));
  for (const name of ["open", "closed"]) api.put("pods", named(name, { containers: [] }));
  api.put("services", named("outside", { externalIPs: ["192.0.2.9"] }));
  api.put("services", named("inside", {}));
  const { risks, notes } = await checkNetwork(api.client, settings, { ownAddresses: [], flows: [] });
  assert.deepEqual(namesIn(risks), ["Pod a/closed"]);
  assert.deepEqual(namesIn(notes), [undefined, "Service a/outside"]);
});
