import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject } from "#kube/kinds/object.ts";
import { frameOf, planOf, web } from "./plan.test-support.ts";

function verifiedBackend(namespace: string, name: string): KubeObject[] {
  const [metadata, host] = [{ namespace, name }, `${name}.${namespace}.test`];
  const refs = (kind: string) => [{ group: "", kind, name }];
  const defaultBackend = { service: { name, port: { number: 80 } } };
  const validation = { hostname: host, caCertificateRefs: refs("ConfigMap") };
  return [
    { ...web, metadata },
    { kind: "ConfigMap", metadata, data: { "ca.crt": "-----BEGIN CERTIFICATE-----\n".repeat(500) } },
    { kind: "BackendTLSPolicy", metadata, spec: { targetRefs: refs("Service"), validation } },
    { kind: "Ingress", metadata, spec: { ingressClassName: "c", defaultBackend, rules: [{ host }] } },
  ];
}

test("one namespace's CA bundles neither stall nginx nor displace another's", () => {
  const many = Array.from({ length: 30 }, (_, index) => verifiedBackend("a", `s${index}`)).flat();
  const plan = planOf(...many, ...verifiedBackend("b", "last"));
  const verified = Object.values(frameOf(plan).profiles).flatMap(
    ({ transport }) => transport.tls?.verify?.hostname ?? [],
  );
  assert.equal(verified.length, 20);
  assert.ok(verified.includes("last.b.test"));
  assert.match(plan.errors.join(), /more than 20000 certificates/);
});
