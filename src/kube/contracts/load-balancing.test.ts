import assert from "node:assert/strict";
import { test } from "node:test";
import * as balancing from "./load-balancing.ts";

const condition = { type: balancing.balancerCondition, status: "True", message: "", lastTransitionTime: "" };
const managed = { status: { conditions: [{ ...condition, reason: "NodeAddresses" }] } };

test("a port that is added to a Service is not served before the controller has granted it", () => {
  const address = { ports: [{ port: 80, protocol: "TCP" }] };
  const ports = [{ port: 80 }, { port: 80, protocol: "UDP" }, { port: 22 }];
  assert.deepEqual(
    ports.map((port) => balancing.grantedPorts(managed, address)?.has(balancing.portName(port))),
    [true, false, false],
  );
  assert.equal(
    balancing.grantedPorts({}, address),
    undefined,
    "the ports of another load balancer's Service are not restricted",
  );
});

test("source ranges can come from the annotation, and block an IP family that they omit", () => {
  const metadata = {
    annotations: { "service.beta.kubernetes.io/load-balancer-source-ranges": " 192.0.2.0/24, 10.0.0.0/8" },
  };
  assert.deepEqual(balancing.sourceRangesOf({ ...managed, metadata }), [
    "192.0.2.0/24",
    "10.0.0.0/8",
    "::/128",
  ]);
  assert.deepEqual(balancing.sourceRangesOf({ ...managed, metadata: {} }), []);
  assert.deepEqual(
    balancing.sourceRangesOf({ metadata }),
    [],
    "the annotation is ignored for another load balancer's Service, as in kube-proxy",
  );
});

test("ignores a malformed offer annotation and its invalid fields", () => {
  const offerOf = (text: string) =>
    balancing.offerOf({ metadata: { annotations: { [balancing.offerAnnotation]: text } } });
  for (const text of ["", "{", "7", "[]"]) assert.equal(offerOf(text), undefined);
  assert.deepEqual(offerOf('{"freePorts":["80/TCP",7,null],"macs":{}}'), {
    subnets: [],
    macs: [],
    freePorts: ["80/TCP"],
    busyPorts: [],
    foreignAddresses: [],
  });
});
