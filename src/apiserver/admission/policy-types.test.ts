import assert from "node:assert/strict";
import { test } from "node:test";
import { policyTypeWarnings } from "./policy-types.ts";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

function policy(expressions: string[], resources = ["deployments"], group = "apps"): KubeObject {
  const rule = { apiGroups: [group], apiVersions: ["v1"], operations: ["CREATE"], resources };
  return {
    apiVersion: "admissionregistration.k8s.io/v1",
    kind: "ValidatingAdmissionPolicy",
    metadata: { name: "p" },
    spec: {
      matchConstraints: { resourceRules: [rule] },
      validations: expressions.map((expression) => ({ expression })),
    },
  };
}

test("expressions are checked against the kinds that the policy names", async () => {
  const server = testServer();
  await server.ready();
  const check = (each: KubeObject): unknown => policyTypeWarnings(server.registry, each);
  assert.deepEqual(check(policy(["object.spec.replicas <= 5", "object.metadata.labels['a'] == 'b'"])), []);
  assert.deepEqual(check(policy(["object.replicas > 1"])), [
    {
      fieldRef: "spec.validations[0].expression",
      warning:
        "apps/v1, Kind=Deployment: ERROR: <input>:1:7: undefined field 'replicas'\n | object.replicas > 1\n | ......^\n",
    },
  ]);
  const both = check(policy(["true", "oldObject.spec.paused == true"], ["deployments", "statefulsets"]));
  assert.match(
    JSON.stringify(both),
    /validations\[1\].*"apps\/v1, Kind=StatefulSet: ERROR.*undefined field 'paused'/,
  );
  assert.deepEqual(check(policy(["object.nothing == 1"], ["*"])), []);
  await server.close();
});

test("int-or-string fields, quantities and untyped parameters produce no type warnings", async () => {
  const server = testServer();
  await server.ready();
  const pods = policy(["object.spec.containers.all(c, c.resources.limits['cpu'] == '1')"]);
  assert.match(JSON.stringify(policyTypeWarnings(server.registry, pods)), /undefined field 'containers'/);
  const templates = policy([
    "object.spec.template.spec.containers.all(c, c.resources.limits['cpu'] == '1')",
    "object.spec.strategy.rollingUpdate.maxSurge == 1 || object.spec.strategy.rollingUpdate.maxSurge == '25%'",
    "params.x == params.y && request.operation == 'CREATE' && object.metadata.creationTimestamp < timestamp('2030-01-01T00:00:00Z')",
  ]);
  assert.deepEqual(policyTypeWarnings(server.registry, templates), []);
  await server.close();
});

test("a wildcard resource hides no other resource, and the limit of ten kinds applies per rule", async (t) => {
  const server = testServer();
  t.after(() => server.close());
  await server.ready();
  const kindsIn = (...resourceRules: object[]) => {
    const spec = {
      matchConstraints: { resourceRules },
      validations: [{ expression: "object.nothing == 1" }],
    };
    return policyTypeWarnings(server.registry, { metadata: {}, spec })[0]?.warning?.match(/(?<=Kind=)\w+/g);
  };
  const rule = (resources: string, ...apiGroups: string[]) => ({
    apiGroups,
    apiVersions: ["v1"],
    resources: resources.split(" "),
  });
  assert.deepEqual(kindsIn(rule("deployments statefulsets/*", "apps")), ["Deployment"]);
  assert.equal(kindsIn(rule("deployments", "apps", "*")), undefined);
  const first = "services secrets pods nodes namespaces limitranges";
  const second = "events endpoints configmaps podtemplates resourcequotas serviceaccounts";
  assert.equal(kindsIn(rule(first, ""), rule(second, ""))?.length, 12);
  const limited = kindsIn(rule(`${first} ${second}`, ""));
  assert.deepEqual([limited?.length, limited?.includes("Service")], [10, false]);
});

test("a custom resource has typed metadata, and keeps its declared types next to unknown fields", async (t) => {
  const server = testServer();
  t.after(() => server.close());
  await server.ready();
  const open = { type: "object", "x-kubernetes-preserve-unknown-fields": true };
  const spec = { ...open, properties: { size: { type: "integer" }, free: open } };
  for (const [plural, root] of Object.entries({ opens: open, closeds: { type: "object" } })) {
    const schema = { openAPIV3Schema: { ...root, properties: { spec } } };
    await jsonClient(server)("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
      metadata: { name: `${plural}.x.test` },
      spec: {
        group: "x.test",
        scope: "Namespaced",
        names: { plural, kind: plural.slice(0, -1).toUpperCase() },
        versions: [{ name: "v1", served: true, storage: true, schema }],
      },
    });
    await until(() => server.registry.find("x.test", "v1", plural), "the CRD");
    const warned = (...expressions: string[]) =>
      policyTypeWarnings(server.registry, policy(expressions, [plural], "x.test")).length;
    assert.equal(warned("object.spec.size == 'a'", "object.metadata.nothing == 1"), 2);
    assert.equal(
      warned(
        "object.spec.other == 1",
        "object.spec.free['a'] == 1",
        "object.metadata.labels['a'] == object.kind",
      ),
      0,
    );
  }
});
