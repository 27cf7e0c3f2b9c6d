import assert from "node:assert/strict";
import { test } from "node:test";

import { isAbandoned, staleFlowTest, targetsOf, changedTargets } from "./conntrack.ts";
import type { ServicePort } from "./service-port.ts";

const toA = ["10.43.0.5:53 a:5353", "192.0.2.7:53 a:5353", "node:30053 a:5353"];
const toB = "10.43.0.5:53 b:5353";
const untranslated = "node:30053 node:30053";
const flows = [...toA, toB, untranslated, "elsewhere:30053 elsewhere:30053", "a:5353 a:5353"];

test("the flows to a removed UDP endpoint are stale at every Service address", () => {
  assert.deepEqual(stale([port("a", "b")], [port("b")]), [...toA, untranslated]);
  assert.deepEqual(stale([port("a", "b")], []), [...toA, toB, untranslated]);
});

test("untranslated flows are stale once a Service is created or gets its first endpoint", () => {
  for (const before of [[], [port()]]) assert.deepEqual(stale(before, [port("a", "b")]), [untranslated]);
});

test("flows to other nodes are stale once the traffic policy becomes Local", () => {
  const local = { ...port("a", "b"), internalLocal: true, localEndpoints: port("a").endpoints };
  assert.deepEqual(stale([port("a", "b")], [local]), [toB]);
});

test("an endpoint that still serves while it terminates keeps its flows until it is gone", () => {
  const draining = { ...port("b"), drainingEndpoints: port("a").endpoints };
  assert.deepEqual(stale([port("a", "b")], [draining]), []);
  assert.deepEqual(stale([draining], [port("b")]), [...toA, untranslated]);
});

test("removing a port of another protocol, or adding an endpoint, makes no flow stale", () => {
  assert.deepEqual(stale([{ ...port("a"), protocol: "tcp" }], []), []);
  assert.deepEqual(stale([port("a")], [port("a", "b")]), []);
});

test("a change of the external addresses keeps the flows to those that remain", () => {
  const at = (...externalIPs: string[]) => [{ ...port("a"), externalIPs }];
  assert.deepEqual(stale(at("192.0.2.7"), at("192.0.2.7", "192.0.2.8")), []);
  assert.deepEqual(stale(at("192.0.2.7", "192.0.2.8"), at("192.0.2.7")), []);
  assert.deepEqual(stale(at("192.0.2.7", "192.0.2.8"), at("192.0.2.8")), ["192.0.2.7:53 a:5353"]);
});

test("a connection to a removed endpoint is kept, unless it is unanswered or its node is unreachable", () => {
  const abandoned = (ip: string, isAnswered: boolean, endsConnections: boolean) =>
    isAbandoned(
      { destination: { ip: "10.43.0.5", port: 80 }, target: { ip, port: 80 }, isAnswered },
      { covers: (each) => each === "lost", dropsConnections: endsConnections },
    );
  assert.equal(abandoned("draining", true, true), false);
  assert.equal(abandoned("draining", false, false), true);
  assert.equal(abandoned("lost", true, true), true);
  assert.equal(abandoned("lost", true, false), false);
});

function stale(before: ServicePort[], after: ServicePort[]): string[] {
  const targets = changedTargets(targetsOf(before, "udp"), targetsOf(after, "udp"));
  const isStale = staleFlowTest(targets, new Set(["node"]));
  const address = (text = "") => ({ ip: text.split(":")[0]!, port: Number(text.split(":")[1]) });
  return flows.filter((flow) => {
    const [destination, target] = flow.split(" ");
    return isStale({ destination: address(destination), target: address(target), isAnswered: true });
  });
}

function port(...endpoints: string[]): ServicePort {
  return {
    id: "default/dns/udp/53",
    protocol: "udp",
    port: 53,
    clusterIP: "10.43.0.5",
    externalIPs: ["192.0.2.7"],
    loadBalancerIPs: [],
    nodePort: 30053,
    sourceRanges: [],
    internalLocal: false,
    externalLocal: false,
    affinitySeconds: undefined,
    endpoints: endpoints.map((ip) => ({
      pool: { ips: [ip], localIPs: [], isShared: false, firstPort: 5353 },
      port: 5353,
    })),
    localEndpoints: [],
    drainingEndpoints: [],
  };
}
