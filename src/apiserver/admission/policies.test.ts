/**
 * Admission policy cases that the transcripts in e2e/compat/upstream/expressions do not cover, such as webhooks and
 * user permissions.
 */
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { testAudit } from "#apiserver/audit/audit.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { patchResponse, startHookServer } from "./webhooks/hook-server.test-support.ts";

const group = "/apis/admissionregistration.k8s.io/v1";
const configMaps = "/api/v1/namespaces/default/configmaps";
const rule = { apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: ["configmaps"] };

const api = testServer();
const send = jsonClient(api);

before(() => api.ready());
after(() => api.close());
afterEach(async () => {
  for (const plural of ["admissionpolicybindings", "admissionpolicies", "webhookconfigurations"])
    await send("DELETE", `${group}/mutating${plural}`);
});

async function create(path: string, name: string, fields: object): Promise<void> {
  const { status, body } = await send("POST", path, { metadata: { name }, ...fields });
  assert.equal(status, 201, body.message);
}

function mutating(expression: string, overrides: object = {}): object {
  return {
    matchConstraints: { resourceRules: [rule] },
    mutations: [{ patchType: "ApplyConfiguration", applyConfiguration: { expression } }],
    reinvocationPolicy: "Never",
    ...overrides,
  };
}

async function bind(name: string, expression: string, overrides?: object): Promise<void> {
  await create(`${group}/mutatingadmissionpolicies`, name, { spec: mutating(expression, overrides) });
  await create(`${group}/mutatingadmissionpolicybindings`, name, { spec: { policyName: name } });
}

test("policies and webhooks with reinvocationPolicy IfNeeded see each other's changes", async (context) => {
  const hooks = await startHookServer();
  context.after(() => hooks.close());
  hooks.on("/", ({ request: { object } }) => {
    const { again } = (object?.["data"] ?? {}) as Record<string, string>;
    return patchResponse({ op: "add", path: "/data/hook", value: `saw ${again}` });
  });
  const webhook = {
    name: "a.example.com",
    clientConfig: { url: `https://127.0.0.1:${hooks.port}/`, caBundle: hooks.caBundle },
    admissionReviewVersions: ["v1"],
    sideEffects: "None",
    reinvocationPolicy: "IfNeeded",
    rules: [rule],
  };
  await create(`${group}/mutatingwebhookconfigurations`, "a", { webhooks: [webhook] });
  const recordHookSeen = (key: string) => `Object{data: {'${key}': string(object.?data.hook.hasValue())}}`;
  await bind("again", recordHookSeen("again"), { reinvocationPolicy: "IfNeeded" });
  await bind("once", recordHookSeen("once"));
  const { body } = await send("POST", `${configMaps}?dryRun=All`, { metadata: { generateName: "a-" } });
  assert.deepEqual(body.data, { again: "true", once: "false", hook: "saw true" });
  assert.match(body.metadata.name, /^a-.{5}$/);
});

test("a policy mutates the Scale object of a scale subresource", async () => {
  const labels = { app: "a" };
  const template = { metadata: { labels }, spec: { containers: [{ name: "a", image: "a" }] } };
  const deployments = "/apis/apps/v1/namespaces/default/deployments";
  await create(deployments, "a", { spec: { selector: { matchLabels: labels }, template } });
  await bind("twice", "Object{spec: Object.spec{replicas: object.spec.replicas * 2}}", {
    matchConstraints: { resourceRules: [{ ...rule, resources: ["deployments/scale"] }] },
  });
  await send("PATCH", `${deployments}/a/scale`, { spec: { replicas: 3 } });
  assert.equal((await send("GET", `${deployments}/a`)).body.spec.replicas, 6);
});

test("a policy that always fails does not block deletions, and can still be edited", async () => {
  await create(configMaps, "kept", {});
  await bind("all", "Object{a: 1 / 0}", {
    matchConstraints: { resourceRules: [{ ...rule, resources: ["*"] }] },
  });
  assert.equal((await send("PATCH", `${configMaps}/kept`, { data: { a: "b" } })).status, 403);
  assert.equal((await send("DELETE", `${configMaps}/kept`)).status, 200);
  const ignoring = { spec: { failurePolicy: "Ignore" } };
  assert.equal((await send("PATCH", `${group}/mutatingadmissionpolicies/all`, ignoring)).status, 200);
  await create(configMaps, "kept", {});
});

test("a mutation's result cannot exceed the request size limit", async () => {
  await bind("large", "Object{data: lists.range(99).map(i, lists.range(99).map(j, object.data.a))}");
  const { body } = await send("POST", configMaps, { metadata: { name: "a" }, data: { a: "a".repeat(9999) } });
  assert.match(body.message, /denied request: the result is too large$/);
});

test("a user who references policy parameters must be allowed to read them", async () => {
  const rbac = "/apis/rbac.authorization.k8s.io/v1";
  await create(`${rbac}/clusterroles`, "author", {
    rules: [
      { apiGroups: ["admissionregistration.k8s.io"], resources: ["*"], verbs: ["*"] },
      { apiGroups: [""], resources: ["configmaps"], verbs: ["get"] },
    ],
  });
  await create(`${rbac}/clusterrolebindings`, "author", {
    roleRef: { kind: "ClusterRole", name: "author" },
    subjects: [{ kind: "User", name: "ann" }],
  });
  const call = { user: { name: "ann", groups: ["a"] } };
  const validating = { matchConstraints: { resourceRules: [rule] }, validations: [{ expression: "true" }] };
  for (const [policyType, spec, actions] of [
    ["mutating", mutating("Object{}"), {}],
    ["validating", validating, { validationActions: ["Deny"] }],
  ] as const) {
    const policies = `${group}/${policyType}admissionpolicies`;
    const policyOf = (kind: string) => ({
      metadata: { name: kind.toLowerCase() },
      spec: { ...spec, paramKind: { apiVersion: "v1", kind } },
    });
    const bindingError = async (policyName: string, ref: object): Promise<string | undefined> => {
      const paramRef = { ...ref, parameterNotFoundAction: "Deny" };
      const binding = { metadata: { name: "a" }, spec: { policyName, paramRef, ...actions } };
      return (await send("POST", `${group}/${policyType}admissionpolicybindings?dryRun=All`, binding, call))
        .body.message;
    };
    assert.equal((await send("POST", policies, policyOf("ConfigMap"), call)).status, 201);
    assert.match(
      (await send("POST", policies, policyOf("Secret"), call)).body.message,
      /spec.paramKind: Forbidden: user &{ann {2}\[a.*\] map\[\]} must have "get" permission on all objects/,
    );
    await create(policies, "secret", policyOf("Secret"));
    assert.equal(
      (await send("PATCH", `${policies}/secret`, { spec: { failurePolicy: "Ignore" } }, call)).status,
      200,
    );
    assert.equal(await bindingError("configmap", { name: "a" }), undefined);
    assert.match(
      (await bindingError("configmap", { selector: {} })) ?? "",
      /does not have "list" permission on the/,
    );
    assert.match(
      (await bindingError("secret", { name: "a" })) ?? "",
      /does not have "get" permission on the/,
    );
    assert.match(
      (await bindingError("later", { name: "a" })) ?? "",
      /for all groups, versions and resources$/,
    );
  }
});

test("a validating policy adds audit annotations, skipping null and blank values", async (context) => {
  const { auditor, events } = await testAudit(context, { rules: [{ level: "Metadata" }] });
  const audited = testServer({ auditor });
  context.after(() => audited.close());
  await audited.ready();
  const post = (path: string, fields: object) =>
    jsonClient(audited)("POST", path, { metadata: { name: "a" }, ...fields });
  await post(`${group}/validatingadmissionpolicies`, {
    spec: {
      matchConstraints: { resourceRules: [rule] },
      validations: [
        { expression: "true" },
        ...Array.from({ length: 60 }, () => ({ expression: "false", message: "no" })),
      ],
      auditAnnotations: ["' text '", "null", "''"].map((valueExpression, index) => ({
        key: `k${index}`,
        valueExpression,
      })),
    },
  });
  await post(`${group}/validatingadmissionpolicybindings`, {
    spec: { policyName: "a", validationActions: ["Audit"] },
  });
  assert.equal((await post(configMaps, {})).status, 201);
  const auditAnnotations = () =>
    events().find(({ annotations }) => annotations?.["a/k0"] !== undefined)?.annotations;
  await until(() => auditAnnotations() !== undefined, "the event");
  assert.deepEqual(
    Object.entries(auditAnnotations() ?? {}).filter(([key]) => !key.startsWith("authorization.")),
    [
      ["a/k0", "text"],
      [
        "validation.policy.admission.k8s.io/validation_failure",
        JSON.stringify(
          Array.from({ length: 50 }, (_, index) => ({
            message: "no",
            policy: "a",
            binding: "a",
            expressionIndex: index + 1,
            validationActions: ["Audit"],
          })),
        ),
      ],
    ],
  );
});

test("null removes an atomic list, as in Kueue's policy", async () => {
  await bind("clear", "Object{spec: Object.spec{externalIPs: null}}", {
    matchConstraints: { resourceRules: [{ ...rule, resources: ["services"] }] },
  });
  const { status, body } = await send("POST", "/api/v1/namespaces/default/services?dryRun=All", {
    metadata: { name: "a" },
    spec: { type: "NodePort", ports: [{ port: 80 }], externalIPs: ["192.0.2.1"] },
  });
  assert.deepEqual([status, body.spec?.externalIPs], [201, undefined], body.message);
});

async function bindPatch(operations: string): Promise<void> {
  await bind("patch", "", { mutations: [{ patchType: "JSONPatch", jsonPatch: { expression: operations } }] });
}

/** Binds a policy that sets the field at `data.path` to `data.value`. */
const bindSetter = () =>
  bindPatch("[JSONPatch{op: 'add', path: object.data.path, value: object.data.value}]");

test("an object that a policy renames is stored under its new name", async () => {
  await bindSetter();
  await create(configMaps, "requested", { data: { path: "/metadata/name", value: "renamed" } });
  assert.equal((await send("GET", `${configMaps}/requested`)).status, 404);
  assert.equal((await send("GET", `${configMaps}/renamed`)).body.metadata.name, "renamed");
  const data = { path: "/metadata/generateName", value: "new-" };
  const generated = await send("POST", configMaps, { metadata: { generateName: "old-" }, data });
  assert.match(generated.body.metadata.name, /^new-.{5}$/);
});

test("a policy cannot change the type or the identity of a stored object", async () => {
  await create(configMaps, "stored", {});
  await bindSetter();
  for (const [path, value, code, message] of [
    ["/kind", "Other", 500, /occurred: no kind "Other" is registered for version "v1"/],
    ["/kind", "Pod", 500, /occurred: strict decoding error: unknown field "data"$/],
    ["/apiVersion", "v2", 500, /occurred: no kind "ConfigMap" is registered for version "v2"/],
    ["/metadata/name", "other", 422, /metadata.name: Invalid value: "other": field is immutable/],
    ["/metadata/namespace", "other", 400, /does not match the namespace sent on the request/],
    ["/metadata/resourceVersion", "1", 409, /the object has been modified/],
  ] as const) {
    const { status, body } = await send("PATCH", `${configMaps}/stored`, { data: { path, value } });
    assert.match(body.message, message);
    assert.equal(status, code);
  }
});

test("a mutating policy for all operations ignores deletions", async () => {
  await create(configMaps, "deleted", {});
  await bind("a", "Object{}", { matchConditions: [{ name: "a", expression: "object.data.a == 'b'" }] });
  assert.equal((await send("DELETE", `${configMaps}/deleted`)).status, 200);
});

test("a policy applies to webhook configurations, but not to policy bindings", async () => {
  const matchConstraints = { resourceRules: [{ ...rule, resources: ["*"] }] };
  await bind("a", "Object{metadata: Object.metadata{labels: {'a': 'b'}}}", { matchConstraints });
  const labelsOf = async (plural: string) =>
    (await send("POST", `${group}/${plural}`, { metadata: { name: "b" }, spec: { policyName: "b" } })).body
      .metadata.labels;
  assert.deepEqual(await labelsOf("mutatingwebhookconfigurations"), { a: "b" });
  assert.equal(await labelsOf("mutatingadmissionpolicybindings"), undefined);
});
