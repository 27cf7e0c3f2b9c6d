/** Errors and warnings that depend on a stored object. The expectations follow Kubernetes 1.37. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { allKinds } from "#kube/kinds/all.ts";
import { applyMergePatch } from "#kube/patch/merge-patch.ts";
import { minimalObject } from "./minimal-objects.test-support.ts";
import { jsonClient, RawBody, testServer } from "./server.test-support.ts";

const api = testServer();
const send = jsonClient(api);

before(() => api.ready());
after(() => api.close());

/** Creates a minimal object with `fields` merged in, and returns its path. */
async function create(plural: string, fields: object = {}): Promise<string> {
  const { group, version, kind, namespaced } = allKinds.find((each) => each.plural === plural)!;
  const apiVersion = group === "" ? version : `${group}/${version}`;
  const path = `/${group === "" ? "api" : "apis"}/${apiVersion}${namespaced ? "/namespaces/default" : ""}/${plural}`;
  const { status, body } = await send(
    "POST",
    path,
    applyMergePatch(minimalObject(apiVersion, kind, plural), fields),
  );
  assert.equal(status, 201, body.message);
  return `${path}/${body.metadata.name}`;
}

test("an invalid update has upstream's causes, in upstream's order", async () => {
  for (const [plural, stored, change, expected] of [
    [
      "persistentvolumeclaims",
      {},
      { spec: { accessModes: null } },
      "spec.accessModes Required, spec Forbidden",
    ],
    ["volumeattributesclasses", {}, { parameters: null }, "parameters Forbidden, parameters Required"],
    [
      "resourceclaimtemplates",
      {},
      { spec: { metadata: { name: "a" } } },
      "spec.metadata.name Forbidden, spec Invalid",
    ],
    ["servicecidrs", {}, { metadata: { finalizers: ["a"] } }, "metadata.finalizers[0] Invalid"],
    [
      "services",
      { spec: { clusterIP: "None" } },
      { spec: { clusterIPs: ["None", "None"] } },
      "spec.clusterIPs Invalid",
    ],
  ] as const) {
    const { body } = await send("PATCH", await create(plural, stored), change);
    const causes = body.details.causes as { field: string; reason: string }[];
    assert.equal(
      causes.map(({ field, reason }) => `${field} ${reason.replace("FieldValue", "")}`).join(", "),
      expected,
    );
  }
});

test("the start time of a running Job is immutable", async () => {
  const path = `${await create("jobs")}/status`;
  await send("PATCH", path, { status: { startTime: "2020-01-01T00:00:00Z" } });
  const { body } = await send("PATCH", path, { status: { startTime: null } });
  assert.match(body.message, /Invalid value: null: field is immutable for unsuspended job once set$/);
});

test("a reserved name is refused for a new admission configuration, and causes a warning for a stored one", () => {
  const kinds = allKinds.filter(({ group }) => group === "admissionregistration.k8s.io");
  assert.equal(kinds.length, 6);
  const object = { metadata: { name: "a.static.k8s.io" }, spec: {} };
  const reserved = /reserved for static manifest-based/;
  for (const kind of kinds) {
    assert.match(kind.validate!(object).at(-1)!.message, reserved);
    assert.doesNotMatch(JSON.stringify(kind.validateUpdate!(object, object)), reserved);
    assert.match(kind.warnings!(object, object).join(), reserved);
  }
});

test("a webhook rule that names a review causes a warning, unless it has a wildcard", async () => {
  const path = await create("validatingwebhookconfigurations");
  const rule = { apiGroups: ["authorization.k8s.io"], apiVersions: ["*"], operations: ["CREATE"] };
  const resources = ["subjectaccessreviews", "tokenreviews", "subjectaccessreviews"];
  const rules = [
    { ...rule, apiGroups: ["*"], resources },
    { ...rule, resources },
  ];
  const clientConfig = { url: "https://webhook.invalid" };
  const webhooks = [
    { name: "a.example.com", sideEffects: "None", admissionReviewVersions: ["v1"], clientConfig, rules },
  ];
  const { warnings } = await send("PATCH", `${path}?dryRun=All`, { webhooks });
  assert.deepEqual(warnings, [
    '299 - "webhooks[0].rules[1]: subjectaccessreviews.authorization.k8s.io is excluded from admission webhooks; this rule will have no effect"',
  ]);
});

test("a malformed patch is refused before its object is looked up", async () => {
  for (const [type, text, expected] of [
    ["merge-patch+json", "{", /^invalid JSON patch$/],
    ["apply-patch+yaml", "a: [", /^error encoding patch: yaml: /],
    ["apply-patch+yaml", "{", /^error decoding patch: error converting YAML to JSON: yaml: /],
  ] as const) {
    const path = "/api/v1/namespaces/default/configmaps/missing?fieldManager=a";
    const { body } = await send("PATCH", path, new RawBody(text), { type: `application/${type}` });
    assert.match(body.message, expected);
  }
});

test("a rejected eviction reports why the PodDisruptionBudget allows no disruption", async () => {
  await create("serviceaccounts", { metadata: { name: "default" } });
  const pod = await create("pods");
  await send("PATCH", `${pod}/status`, {
    status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }] },
  });
  const budget = await create("poddisruptionbudgets", { spec: { selector: {} } });
  const condition = {
    type: "DisruptionAllowed",
    status: "False",
    message: "m",
    lastTransitionTime: "2020-01-01T00:00:00Z",
  };
  for (const [reason, currentHealthy, expected] of [
    ["SyncFailed", 1, /because it failed sync: m$/],
    ["Other", 1, /needs 1 healthy pods and has 1 currently$/],
    ["Other", 2, /does not allow evicting pods currently \(Other\): m$/],
  ] as const) {
    const status = {
      observedGeneration: 1,
      desiredHealthy: 1,
      currentHealthy,
      conditions: [{ ...condition, reason }],
    };
    await send("PATCH", `${budget}/status`, { status });
    const { body } = await send("POST", `${pod}/eviction`, { metadata: { name: "sample" } });
    assert.match(body.details.causes[0].message, expected);
  }
  const disruptedPods = Object.fromEntries(
    Array.from({ length: 2001 }, (_, index) => [index, condition.lastTransitionTime]),
  );
  await send("PATCH", `${budget}/status`, { status: { disruptedPods } });
  const { status, body } = await send("POST", `${pod}/eviction`, { metadata: { name: "sample" } });
  assert.deepEqual([status, body.details.causes[0].reason], [403, "DisruptionBudget"]);
  assert.match(body.details.causes[0].message, /currently: too many pending evictions not confirmed/);
});
