import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { test } from "node:test";
import { isBuiltInAddon } from "#kube/contracts/addons.ts";
import { equivalents, translateAddons } from "./addon-names.ts";

const translate = (verb: "enable" | "disable", line: string, ...options: string[]) =>
  translateAddons(verb, line.split(" "), (word) => word === "ingress", options);

test("every equivalent is a built-in add-on", () => {
  for (const { addons } of equivalents.values())
    for (const name of addons) assert.ok(isBuiltInAddon(name), name);
});

test("Trivet's own names, charts and paths are left alone", () => {
  const others = [
    "ingress",
    "loadbalancer",
    "fd00::1-fd00::9",
    "./dns",
    "bitnami/metallb",
    "core/shop",
    "dns.yaml",
    "constructor",
  ];
  assert.deepEqual(translate("enable", `core/metrics-server ${others.join(" ")}`), {
    requests: [{ name: "metrics-server", addons: ["metrics"] }],
    others,
  });
});

test("an argument follows a colon, a space or a flag", () => {
  const pool = "192.0.2.1-192.0.2.9,192.0.2.64/28";
  for (const line of [`metallb:${pool}`, `core/metallb ${pool}`])
    assert.equal(translate("enable", line).requests[0]?.pool, pool);
  assert.deepEqual(translate("enable", "dns:192.0.2.1,2001:db8::1 rbac").requests[0]?.nameservers, [
    "192.0.2.1",
    "2001:db8::1",
  ]);
  assert.deepEqual(
    translate("enable", "ingress", "default-ssl-certificate=a/b").requests[0]?.defaultCertificate,
    { namespace: "a", name: "b" },
  );
  assert.match(
    translate("enable", "registry", "size=40Gi", "storageclass=nfs").requests[0]?.note ?? "",
    /needs no size/,
  );
});

test("an add-on with charts can be enabled and disabled under each of its names", () => {
  const namesOf = (verb: "enable" | "disable", line: string) =>
    translate(verb, line).requests.flatMap(({ charts }) => charts?.("/data").map(({ name }) => name) ?? []);
  assert.deepEqual(namesOf("enable", "community gpu community/argocd"), ["gpu-operator", "argo-cd"]);
  assert.deepEqual(namesOf("disable", "nvidia prometheus"), ["gpu-operator", "kube-prom-stack"]);
  for (const { charts } of equivalents.values())
    for (const { name, values = [] } of charts?.("/data") ?? [])
      assert.ok(!isBuiltInAddon(name) && values.every((file) => existsSync(file)), name);
});

test("what cannot be done is rejected as a whole, with advice", () => {
  assert.throws(() => translate("enable", "dns rook-ceph"), /trivet enable rook-ceph --repo/);
  for (const name of ["community/linkerd", "shifu"])
    assert.throws(() => translate("enable", name), /Helm chart/);
  assert.throws(() => translate("enable", "dns:one.example"), /not a valid IP address/);
  assert.throws(() => translate("enable", "metallb:first-last"), /first/);
  assert.throws(() => translate("enable", "rbac:strict"), /does not take "strict"/);
  assert.throws(() => translate("enable", "dns registry", "size=1Gi"), /exactly one/);
  assert.throws(() => translate("disable", "rbac"), /cannot be disabled/);
});

test("disabling keeps the classes, which another add-on may use", () => {
  const { requests } = translate("disable", "hostpath-storage:destroy-storage helm gpu");
  assert.deepEqual(
    requests.flatMap(({ addons }) => addons),
    ["storage"],
  );
});
