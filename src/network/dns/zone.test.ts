import assert from "node:assert/strict";
import { test } from "node:test";
import type { RecordType } from "dns-packet";

import { resolve } from "./zone.ts";
import type { EndpointSlice, Service, ZoneView } from "./zone.ts";

const options = {
  clusterDomain: "cluster.local",
  dnsServiceIP: "10.43.0.10",
  hostAddress: "192.0.2.11",
  ttlSeconds: 5,
};

const services = [
  service("web", {
    clusterIP: "10.43.0.100",
    clusterIPs: ["10.43.0.100", "fd00::64"],
    ports: [{ name: "http", port: 80, protocol: "TCP" }],
  }),
  service("db", { clusterIP: "None", clusterIPs: ["None"], ports: [{ name: "sql", port: 5432 }] }),
  service("idle", { clusterIP: "None", clusterIPs: ["None"] }),
  service("docs", { type: "ExternalName", externalName: "docs.example.org." }),
];
const slices = [
  {
    metadata: { name: "db-x", uid: "1", namespace: "shop", labels: { "kubernetes.io/service-name": "db" } },
    addressType: "IPv4",
    ports: [{ name: "sql", port: 5432, protocol: "TCP" }],
    endpoints: [
      { addresses: ["10.42.1.2"], hostname: "db-0", conditions: { ready: true } },
      { addresses: ["10.42.2.2"], conditions: {} },
      { addresses: ["10.42.3.2"], hostname: "db-2", conditions: { ready: false } },
    ],
  } as EndpointSlice,
];
const view: ZoneView = {
  service: (namespace, name) =>
    services.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name),
  slices: (_namespace, name) =>
    slices.filter(({ metadata }) => metadata.labels!["kubernetes.io/service-name"] === name),
  namespaceExists: (namespace) => namespace === "shop",
  servicesByAddress: (ip) => services.filter(({ spec }) => spec!.clusterIPs?.includes(ip)),
  slicesByAddress: (ip) =>
    slices.filter(({ endpoints }) => endpoints!.some(({ addresses }) => addresses.includes(ip))),
};

const cases: [name: string, type: RecordType, result: string][] = [
  ["web.shop.svc.cluster.local", "A", "10.43.0.100"],
  ["Host.trivet.internal.", "A", "192.0.2.11"],
  ["host.trivet.internal", "AAAA", "NODATA"],
  ["WEB.shop.SVC.cluster.local", "A", "10.43.0.100"],
  ["web.shop.svc.cluster.local", "AAAA", "fd00::64"],
  ["web.shop.svc.cluster.local", "MX", "NODATA"],
  ["web.shop.svc.cluster.local", "SRV", "80 web.shop.svc.cluster.local"],
  ["_http._tcp.web.shop.svc.cluster.local", "SRV", "80 web.shop.svc.cluster.local"],
  ["_http._tcp.web.shop.svc.cluster.local", "A", "10.43.0.100"],
  ["_http._udp.web.shop.svc.cluster.local", "SRV", "NXDOMAIN"],
  ["http.tcp.web.shop.svc.cluster.local", "SRV", "80 web.shop.svc.cluster.local"],
  ["a.http.tcp.web.shop.svc.cluster.local", "SRV", "NXDOMAIN"],
  ["db.shop.svc.cluster.local", "A", "10.42.1.2 10.42.2.2"],
  ["db.shop.svc.cluster.local", "AAAA", "NODATA"],
  ["db-0.db.shop.svc.cluster.local", "A", "10.42.1.2"],
  ["10-42-2-2.db.shop.svc.cluster.local", "A", "10.42.2.2"],
  ["db-0.db.shop.svc.cluster.local", "SRV", "5432 db-0.db.shop.svc.cluster.local"],
  ["db-2.db.shop.svc.cluster.local", "A", "NXDOMAIN"],
  [
    "_sql._tcp.db.shop.svc.cluster.local",
    "SRV",
    "5432 db-0.db.shop.svc.cluster.local 5432 10-42-2-2.db.shop.svc.cluster.local",
  ],
  ["idle.shop.svc.cluster.local", "A", "NXDOMAIN"],
  ["docs.shop.svc.cluster.local", "A", "alias docs.example.org"],
  ["none.shop.svc.cluster.local", "A", "NXDOMAIN"],
  ["shop.svc.cluster.local", "A", "NODATA"],
  ["gone.svc.cluster.local", "A", "NXDOMAIN"],
  ["svc.cluster.local", "A", "NODATA"],
  ["cluster.local", "A", "NODATA"],
  ["cluster.local", "NS", "ns.dns.cluster.local"],
  ["ns.dns.cluster.local", "A", "10.43.0.10"],
  ["dns-version.cluster.local", "TXT", "1.1.0"],
  ["10-42-1-2.shop.pod.cluster.local", "A", "10.42.1.2"],
  ["10-42-1-2.shop.pod.cluster.local", "AAAA", "NODATA"],
  ["10-42-1-2.gone.pod.cluster.local", "A", "NXDOMAIN"],
  ["10-42-1-999.shop.pod.cluster.local", "A", "NXDOMAIN"],
  ["10-42-1.shop.pod.cluster.local", "AAAA", "NXDOMAIN"],
  ["100.0.43.10.in-addr.arpa", "PTR", "web.shop.svc.cluster.local"],
  ["2.1.42.10.in-addr.arpa", "PTR", "db-0.db.shop.svc.cluster.local"],
  [`4.6.${"0.".repeat(26)}0.0.d.f.ip6.arpa`, "PTR", "web.shop.svc.cluster.local"],
  ["1.1.1.1.in-addr.arpa", "PTR", "forward"],
  ["example.org", "A", "forward"],
  ["evilcluster.local", "A", "forward"],
];

for (const [name, type, expected] of cases) {
  test(`${type} ${name}: ${expected}`, () => {
    const result = resolve({ name, type }, view, options);
    if (result.kind === "alias") return assert.equal(`alias ${result.answer.data}`, expected);
    if (result.kind === "unknown-name") return assert.equal("NXDOMAIN", expected);
    if (result.kind !== "records") return assert.equal(result.kind, expected);
    const data = result.answers.map((answer) => {
      assert.equal(answer.name, name, "the query's letter case is preserved");
      return answer.type === "SRV"
        ? `${answer.data.port} ${answer.data.target}`
        : String((answer as { data: unknown }).data);
    });
    assert.equal(data.join(" ") || "NODATA", expected);
  });
}

test("a headless Service omits unreachable nodes, except for its last address or with publishNotReadyAddresses", () => {
  const count = (name: string, overrides: Partial<ZoneView> = {}, type: RecordType = "A") => {
    const question = { name: `${name}.shop.svc.cluster.local`, type };
    const result = resolve(question, { ...view, avoids: (ip) => ip === "10.42.1.2", ...overrides }, options);
    return result.kind === "records" ? result.answers.length : 0;
  };
  assert.equal(count("db"), 1);
  assert.equal(count("_sql._tcp.db", {}, "SRV"), 1);
  assert.equal(count("db-0.db"), 1);
  assert.equal(count("db", { avoids: () => true }), 2);
  const peers = service("db", { clusterIP: "None", publishNotReadyAddresses: true });
  assert.equal(count("db", { service: () => peers }), 2);
});

function service(name: string, spec: object): Service {
  return { metadata: { uid: "1", name, namespace: "shop" }, spec };
}

test("the ports and endpoints of a slice do not multiply without bound", () => {
  const ports = Array.from({ length: 20_000 }, (_, index) => ({ name: `p${index}`, port: index + 1 }));
  const endpoints = Array.from({ length: 1000 }, (_, index) => ({
    addresses: [`10.42.${index >> 8}.${index & 255}`],
  }));
  const large = { ...view, slices: () => [{ ...slices[0]!, ports, endpoints }] };
  const count = (prefix: string, type: RecordType) => {
    const result = resolve({ name: `${prefix}db.shop.svc.cluster.local`, type }, large, options);
    return result.kind === "records" && result.answers.length;
  };
  assert.deepEqual([count("", "A"), count("_p19999._tcp.", "SRV"), count("", "SRV")], [1000, 1000, 10_000]);
});
