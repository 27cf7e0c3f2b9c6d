import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { reportAnnotation, tableAnnotation, tableOf } from "#kube/contracts/mdns.ts";
import type { NodeReport } from "#kube/contracts/mdns.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { planNames } from "./plan.ts";
import type { Plan } from "./plan.ts";

function plan(objects: KubeObject[], last?: Plan): Plan {
  const all = (kind: string) => objects.filter((each) => each.kind === kind) as never[];
  return planNames({
    services: all("Service"),
    ingresses: all("Ingress"),
    gateways: all("Gateway"),
    routes: all("HTTPRoute"),
    nodes: all("Node"),
    clusterDomain: "cluster.local",
    published: last?.table ?? { names: [], nodes: {} },
  });
}

const published = ({ table }: Plan) =>
  table.names.map(({ name, addresses }) => `${name} ${addresses.join()}`);
const problems = (result: Plan) =>
  result.problems.map(({ message }) => message.replace(" is not published by mDNS", ""));
const statusWith = (ips: string[]) => ({ loadBalancer: { ingress: ips.map((ip) => ({ ip })) } });

function ingress(namespace: string, hosts: string[], ips: string[], annotations = {}): KubeObject {
  const spec = { rules: hosts.map((host) => ({ host })) };
  return { kind: "Ingress", metadata: { namespace, name: "i", annotations }, spec, status: statusWith(ips) };
}

function service(
  namespace: string,
  names: string,
  ips: string[],
  spec: object = { type: "LoadBalancer" },
): KubeObject {
  const metadata = { namespace, name: "s", annotations: { "trivet.dev/mdns-names": names } };
  return { kind: "Service", metadata, spec, status: statusWith(ips) };
}

function node(report: Partial<NodeReport> = {}): KubeObject {
  const annotations = {
    [reportAnnotation]: JSON.stringify({ devices: ["eth0"], conflicts: [], errors: [], ...report }),
  };
  const addresses = [
    { type: "InternalIP", address: "192.0.2.1" },
    { type: "ExternalIP", address: "203.0.113.1" },
  ];
  const status = { addresses, conditions: [{ type: "Ready", status: "True" }] };
  return { kind: "Node", metadata: { name: "pi.example.org", annotations }, status };
}

test("only valid .local names with an address are published, and mistakes are reported", () => {
  const result = plan([
    node(),
    ingress(
      "a",
      ["web.local", "web.example.org", "*.apps.local", "x.svc.cluster.local", "pi.local"],
      ["203.0.113.1"],
    ),
    ingress("b", ["unserved.local"], []),
    ingress("c", ["hidden.local"], ["192.0.2.1"], { "trivet.dev/mdns": "false" }),
    service("d", "MQTT.local, mqtt", ["2001:DB8:0::1"]),
    service("e", "inner.local", [], { type: "ClusterIP" }),
  ]);
  assert.deepEqual(published(result), ["web.local 192.0.2.1,203.0.113.1", "mqtt.local 2001:db8::1"]);
  assert.deepEqual(result.table.nodes, { "192.0.2.1": "pi.example.org", "203.0.113.1": "pi.example.org" });
  assert.deepEqual(problems(result), [
    "mqtt: it is not a valid DNS name that ends in .local",
    "inner.local: trivet.dev/mdns-names requires a Service of type LoadBalancer",
    "*.apps.local: mDNS has no wildcards",
    "x.svc.cluster.local: it is in the cluster's own DNS domain",
    "pi.local: another host has this name (node pi.example.org)",
  ]);
});

test("names from which clients configure themselves are never published", () => {
  const result = plan([
    ingress("a", ["wpad.local", "autodiscover.office.local", "wpad-docs.local"], ["192.0.2.1"]),
    service("b", "WPAD.local,isatap.local", ["192.0.2.9"]),
  ]);
  assert.deepEqual(published(result), ["wpad-docs.local 192.0.2.1"]);
  assert.equal(problems(result).filter((each) => each.includes("reserved")).length, 4);
});

test("a name stays with its namespace, also while it has no address", () => {
  const rival = service("a", "web.local", ["192.0.2.9"]);
  const first = plan([ingress("b", ["web.local"], ["192.0.2.1"])]);
  const waiting = plan([rival, ingress("b", ["web.local"], [])], first);
  const second = plan(
    [rival, ingress("b", ["web.local"], ["192.0.2.1"]), ingress("c", ["web.local"], ["192.0.2.1"])],
    waiting,
  );
  assert.deepEqual([published(waiting), published(second)], [["web.local "], ["web.local 192.0.2.1"]]);
  assert.deepEqual(problems(second), ["web.local: Ingress b/i has this name"]);
  assert.deepEqual(published(plan([rival], second)), ["web.local 192.0.2.9"]);
});

test("a route is published only through a programmed listener that accepts it, and never at a cluster IP", () => {
  const listeners = [
    { name: "one", port: 80, hostname: "one.local" },
    { name: "apps", port: 80, hostname: "*.apps.local" },
    { name: "broken", port: 443 },
  ];
  const states = listeners.map(({ name }) => ({
    name,
    conditions: [{ type: "Programmed", status: name === "broken" ? "False" : "True" }],
  }));
  const status = { addresses: [{ value: "10.43.0.5" }], listeners: states };
  const gateway = { kind: "Gateway", metadata: { namespace: "a", name: "gw" }, spec: { listeners }, status };
  const route = (hostnames: string[], accepted: string): KubeObject => ({
    kind: "HTTPRoute",
    metadata: { namespace: "a", name: accepted },
    spec: { hostnames },
    status: {
      parents: [{ parentRef: { name: "gw" }, conditions: [{ type: "Accepted", status: accepted }] }],
    },
  });
  const malformed = { kind: "HTTPRoute", metadata: {}, spec: { hostnames: 1 } };
  const objects = [
    gateway,
    malformed,
    route(["x.apps.local", "other.local"], "True"),
    route(["y.apps.local"], "False"),
  ];
  assert.deepEqual(published(plan(objects)), ["one.local 10.43.0.5", "x.apps.local 10.43.0.5"]);
  assert.deepEqual(published(plan([...objects, service("a", "", [], { clusterIPs: ["10.43.0.5"] })])), []);
});

test("the nodes' conflicts and errors are reported", () => {
  const report = { conflicts: [{ name: "web.local", holder: "192.0.2.99" }], errors: ["failed to listen"] };
  const result = plan([node(report), ingress("a", ["web.local"], ["192.0.2.1"])]);
  assert.deepEqual(problems(result), ["web.local: another host has this name (192.0.2.99)"]);
  assert.deepEqual(result.errors, ["node pi.example.org: failed to listen"]);
  assert.match(plan([node({ devices: [] })]).errors.join(), /^no node has/);
});

test("no namespace can make the table invalid or too large, or displace another's name", async () => {
  const many = Array.from({ length: 3000 }, (_, index) => `name-${index}.local`).join();
  await fc.assert(
    fc.property(
      fc.oneof(fc.string(), fc.string({ unit: "binary" })),
      fc.array(fc.oneof(fc.ipV6(), fc.string())),
      (text, ips) => {
        const result = plan([
          service("a", `${text}.local,${many}`, ips),
          ingress("z", ["z.z.local"], ["192.0.2.1"]),
        ]);
        const json = JSON.stringify(result.table);
        assert.ok(json.length < 140_000);
        assert.deepEqual(tableOf({ metadata: { annotations: { [tableAnnotation]: json } } }), result.table);
        assert.ok(published(result).includes("z.z.local 192.0.2.1"));
      },
    ),
    { numRuns: 15 },
  );
});
