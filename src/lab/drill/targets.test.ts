import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceSpec } from "#kube/kinds/types/core-v1.d.ts";
import type { Snapshot } from "./cluster.ts";
import { chooseTargets } from "./targets.ts";

function choose(spec: ServiceSpec, ready = true) {
  const { targets, unmeasured } = chooseTargets({
    nodes: [
      { metadata: { name: "n1" }, status: { addresses: [{ type: "InternalIP", address: "192.0.2.1" }] } },
    ],
    services: [
      { metadata: { namespace: "kube-system", name: "kube-dns" }, spec: { clusterIP: "10.43.0.10" } },
      {
        metadata: { namespace: "shop", name: "web" },
        spec: { clusterIP: "10.43.0.7", ports: [http], ...spec },
      },
    ],
    slices: ["shop", "other"].map((namespace) => ({
      metadata: { namespace, labels: { "kubernetes.io/service-name": "web" } },
      ports: [{ name: "http", port: 8080 }],
      endpoints: [
        { addresses: ["10.42.1.2"], nodeName: "n2", conditions: { ready } },
        { addresses: ["192.0.2.1"], conditions: { ready } },
      ],
    })),
  } as unknown as Snapshot);
  return [
    ...targets.map(({ name, destination, endpoints }) => ({ name, ...destination, endpoints })),
    ...unmeasured,
  ];
}
const http = { name: "http", port: 80 };
const endpoints = ["n1", "n2"];

test("each port is measured at the ClusterIP, or skipped with a reason", () => {
  assert.deepEqual(
    choose({ ports: [http, { name: "quic", port: 443, protocol: "UDP" }, { name: "admin", port: 81 }] }),
    [
      { name: "shop/web:80", host: "10.43.0.7", port: 80, endpoints },
      { name: "shop/web:443", reason: "UDP; the drill makes TCP connections only" },
      { name: "shop/web:81", reason: "the Service has no ready endpoint" },
    ],
  );
});

test("a headless Service is probed by DNS name, at its target port", () => {
  assert.deepEqual(choose({ clusterIP: "None" }), [
    { name: "shop/web", host: "web.shop.svc.cluster.local", port: 8080, nameServer: "10.43.0.10", endpoints },
  ]);
});

test("a Service with nothing to connect to is skipped with a reason", () => {
  const name = "shop/web";
  assert.deepEqual(choose({}, false), [{ name, reason: "the Service has no ready endpoint" }]);
  assert.deepEqual(choose({ clusterIP: "None", ports: [] }), [{ name, reason: "the Service has no ports" }]);
  assert.deepEqual(choose({ type: "ExternalName" }), [
    { name, reason: "an ExternalName has no endpoints of its own" },
  ]);
});
