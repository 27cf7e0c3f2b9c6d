/**
 * Compares admission with kube-apiserver's on generated requests: a pod's references to Secrets, the names that
 * admission sees for an object with `generateName`, and the quota of a PVC's status.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { patchResponse, startHookServer } from "#apiserver/admission/webhooks/hook-server.test-support.ts";
import type { HookServer } from "#apiserver/admission/webhooks/hook-server.test-support.ts";
import { minimalObject } from "#apiserver/server/minimal-objects.test-support.ts";
import { allKinds } from "#kube/kinds/all.ts";
import { secretFields, specWithSecret } from "#kube/kinds/core/secret-fields.test-support.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { hasUpstream } from "../../scripts/upstream.ts";
import { startServerPair } from "./upstream/server-pair.ts";
import type { ServerPair } from "./upstream/server-pair.ts";
import type { Json } from "./upstream/mutations.ts";
import type { Server } from "./upstream/server.ts";

const core = "/api/v1/namespaces/default";
const rbac = "/apis/rbac.authorization.k8s.io/v1";
const admission = "/apis/admissionregistration.k8s.io/v1";
const containers = [{ name: "main", image: "i" }];
const mirror = { "kubernetes.io/config.mirror": "a" };
const node = { "impersonate-user": "system:node:lone", "impersonate-group": "system:nodes" };

let servers: ServerPair;

describe("admission agrees with kube-apiserver", { skip: !hasUpstream && needs.condaForge }, () => {
  before(async () => {
    servers = await startServerPair();
    await create(`${core}/serviceaccounts`, { metadata: { name: "default" } });
  });
  after(() => servers.close());

  describe("on references to Secrets", secretTests);
  describe("on generated names", nameTests);

  test("on the quota of a PVC's status", async () => {
    const [hard, used] = [{ "requests.storage": "10" }, { "requests.storage": "1" }];
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1" } } };
    await create(`${core}/persistentvolumeclaims`, { metadata: { name: "growing" }, spec });
    await create(`${core}/resourcequotas`, { metadata: { name: "storage" }, spec: { hard } });
    const tooLarge = {
      metadata: { name: "a" },
      spec: { ...spec, resources: { requests: { storage: "11" } } },
    };
    await assertSame(async (server) => {
      await send(server, "PATCH", `${core}/resourcequotas/storage/status`, { status: { hard, used } });
      await until(
        async () => /exceeded/.test(await dryRun(server, `${core}/persistentvolumeclaims`, tooLarge)),
        "the quota",
      );
      const outcomes = [];
      for (const storage of ["11", "5", "5", "2"]) {
        const status = { allocatedResources: { storage } };
        const outcome = await send(server, "PATCH", `${core}/persistentvolumeclaims/growing/status`, {
          status,
        });
        const { body } = await server.request("GET", `${core}/resourcequotas/storage`);
        outcomes.push(`${storage}: ${outcome} ${JSON.stringify((body as JsonObject)["status"])}`);
      }
      return outcomes;
    });
  });
});

function secretTests(): void {
  const createAccount = (name: string, value: string) =>
    create(`${core}/serviceaccounts`, {
      metadata: { name, annotations: { "kubernetes.io/enforce-mountable-secrets": value } },
      secrets: [{ name: "mountable" }],
      imagePullSecrets: [{ name: "pull" }],
    });
  const createPod = (server: Server, spec: object, annotations = {}) =>
    dryRun(server, `${core}/pods`, { metadata: { name: "p", annotations }, spec });

  test("in every field of a pod", async () => {
    await createAccount("limited", "true");
    const serviceAccountName = "limited";
    await create(`${core}/pods`, {
      metadata: { name: "debugged" },
      spec: { serviceAccountName, containers },
    });
    const outcomes = await assertSame(async (server) => {
      const lines = [];
      for (const field of secretFields)
        for (const secret of ["mountable", "pull", "other"]) {
          const spec = specWithSecret(field, secret);
          const outcome = field.startsWith("ephemeralContainers")
            ? await send(server, "PATCH", `${core}/pods/debugged/ephemeralcontainers?dryRun=All`, { spec })
            : await createPod(server, { ...spec, serviceAccountName });
          lines.push(`${field}=${secret}: ${outcome}`);
        }
      return lines;
    });
    assert.deepEqual(
      outcomes.filter((each) => !/: (20.$|.* is not allowed because)/.test(each)),
      [],
      "the generated pods must be valid",
    );
  });

  test("in every pair of fields, of which one is reported", async () => {
    const specs = secretFields
      .filter((field) => !field.startsWith("ephemeralContainers"))
      .map((field) => ({ [field.split(".")[0]!]: specWithSecret(field, "other")[field.split(".")[0]!] }));
    await createAccount("pairs", "true");
    await assertSame(async (server) => {
      const lines = [];
      for (const [index, first] of specs.entries())
        for (const second of specs.slice(index + 1))
          lines.push(
            await createPod(server, { serviceAccountName: "pairs", containers, ...first, ...second }),
          );
      return lines;
    });
  });

  test("for every spelling of the annotation", async () => {
    const values = [
      "1",
      "t",
      "T",
      "true",
      "True",
      "TRUE",
      "tRUE",
      " true",
      "yes",
      "on",
      "01",
      "",
      "0",
      "false",
    ];
    for (const [index, value] of values.entries()) await createAccount(`spelling-${index}`, value);
    const spec = specWithSecret("volumes.secret.secretName", "other");
    await assertSame((server) =>
      Promise.all(
        values.map((_, index) => createPod(server, { ...spec, serviceAccountName: `spelling-${index}` })),
      ),
    );
  });

  test("in an invalid pod, and in a pod that a webhook changes", async (t) => {
    await createAccount("injected", "true");
    const spec = specWithSecret("volumes.secret.secretName", "other");
    const hook = await startHookServer();
    t.after(() => hook.close());
    hook.on("/inject", () => patchResponse({ op: "add", path: "/spec/volumes", value: spec["volumes"] }));
    const webhooks = [
      { ...webhookOf(hook, "inject", "true"), objectSelector: { matchLabels: { inject: "true" } } },
    ];
    await create(`${admission}/mutatingwebhookconfigurations`, { metadata: { name: "inject" }, webhooks });
    const pod = {
      metadata: { name: "p", labels: { inject: "true" } },
      spec: { serviceAccountName: "injected", automountServiceAccountToken: false, containers },
    };
    await assertSame(async (server) => {
      hook.reviews.length = 0;
      await until(
        async () => (await dryRun(server, `${core}/pods`, pod)) && hook.reviews.length > 0,
        "the webhook",
      );
      return [
        await dryRun(server, `${core}/pods`, pod),
        await createPod(server, { ...spec, serviceAccountName: "injected", restartPolicy: "invalid" }),
      ];
    });
  });

  test("in a mirror pod", async () => {
    const token = { name: "v", projected: { sources: [{ serviceAccountToken: { path: "t" } }] } };
    const specs = [
      ...secretFields.map((field) => specWithSecret(field, "other")),
      {},
      { serviceAccountName: "default" },
      { serviceAccount: "default" },
      { volumes: [token] },
      { volumes: [{ name: "v", configMap: { name: "a" } }] },
    ].filter((spec) => !("ephemeralContainers" in spec));
    await create(`${core}/pods`, {
      metadata: { name: "mirror", annotations: mirror },
      spec: { nodeName: "n", containers },
    });
    const debugging = { spec: specWithSecret("ephemeralContainers.envFrom.secretRef.name", "other") };
    await assertSame((server) =>
      Promise.all([
        ...specs.map((spec) => createPod(server, { nodeName: "n", containers, ...spec }, mirror)),
        send(server, "PATCH", `${core}/pods/mirror/ephemeralcontainers?dryRun=All`, debugging),
      ]),
    );
  });

  test("in an ephemeral container of a pod whose ServiceAccount is deleted", async () => {
    await createAccount("deleted", "true");
    await create(`${core}/pods`, {
      metadata: { name: "orphan" },
      spec: { serviceAccountName: "deleted", containers },
    });
    const spec = specWithSecret("ephemeralContainers.envFrom.secretRef.name", "mountable");
    await assertSame(async (server) => {
      await send(server, "DELETE", `${core}/serviceaccounts/deleted`, {});
      await until(
        async () => /not found/.test(await createPod(server, { serviceAccountName: "deleted", containers })),
        "the deletion",
      );
      return [await send(server, "PATCH", `${core}/pods/orphan/ephemeralcontainers?dryRun=All`, { spec })];
    });
  });
}

function nameTests(): void {
  const namings = (name: string) => [{ name }, { generateName: name }, { name: "", generateName: name }];

  test("of a node's own objects", async () => {
    const spec = { nodeName: "other", containers };
    const requests: [string, object][] = [
      ["/api/v1/nodes", {}],
      ["/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", {}],
      ["/apis/storage.k8s.io/v1/csinodes", { spec: { drivers: [] } }],
      [`${core}/pods`, { spec }],
    ];
    await assertSame((server) =>
      Promise.all(
        requests.flatMap(([path, body]) =>
          [...namings("lone"), {}].map((metadata) => dryRun(server, path, { ...body, metadata }, node)),
        ),
      ),
    );
  });

  test("of roles, for a user who may escalate one name", async () => {
    const role = { apiGroups: ["rbac.authorization.k8s.io"], resources: ["clusterroles"] };
    const rules = [
      { ...role, verbs: ["create"] },
      { ...role, verbs: ["escalate"], resourceNames: ["mine"] },
    ];
    await create(`${rbac}/clusterroles`, { metadata: { name: "escalator" }, rules });
    await create(`${rbac}/clusterrolebindings`, {
      metadata: { name: "escalator" },
      roleRef: { kind: "ClusterRole", name: "escalator" },
      subjects: [{ kind: "User", name: "escalator" }],
    });
    const secrets = [{ apiGroups: [""], resources: ["secrets"], verbs: ["get"] }];
    await assertSame(async (server) => {
      const createRole = (body: object) =>
        dryRun(server, `${rbac}/clusterroles`, body, { "impersonate-user": "escalator" });
      await until(async () => (await createRole({ metadata: { name: "a" } })) === "201", "the binding");
      return Promise.all(namings("mine").map((metadata) => createRole({ metadata, rules: secrets })));
    });
  });

  test("of objects whose prefix is a name in a policy's rule", async () => {
    const rule = { operations: ["CREATE"], apiGroups: [""], apiVersions: ["v1"], resources: ["secrets"] };
    await create(`${admission}/validatingadmissionpolicies`, {
      metadata: { name: "names" },
      spec: {
        matchConstraints: {
          resourceRules: [rule],
          excludeResourceRules: [{ ...rule, resourceNames: ["sample"] }],
        },
        validations: [{ expression: "false" }],
      },
    });
    await create(`${admission}/validatingadmissionpolicybindings`, {
      metadata: { name: "names" },
      spec: { policyName: "names", validationActions: ["Deny"] },
    });
    await assertSame(async (server) => {
      const createSecret = async (metadata: object) =>
        maskSuffix(await dryRun(server, `${core}/secrets`, { metadata }));
      await until(async () => (await createSecret({ name: "a" })) !== "201", "the policy");
      return Promise.all(namings("sample").map(createSecret));
    });
  });

  test("of every kind, as webhooks and their match conditions see them", async (t) => {
    const hook = await startHookServer();
    t.after(() => hook.close());
    const seen: string[] = [];
    for (const phase of ["mutating", "validating"]) {
      const webhooks = [
        webhookOf(hook, phase, "true"),
        webhookOf(hook, `${phase}-named`, "has(request.name)"),
      ];
      for (const { name } of webhooks)
        hook.on(`/${name.split(".")[0]}`, ({ request }) => {
          seen.push(`${name} ${JSON.stringify(request["name"])}`);
          return { allowed: true };
        });
      await create(`${admission}/${phase}webhookconfigurations`, { metadata: { name: "names" }, webhooks });
    }
    const reviewsOf = async (server: Server, path: string, body: object, naming: object) => {
      await dryRun(server, path, { ...body, metadata: { ...naming, labels: { watched: "true" } } });
      return seen.splice(0).sort().map(maskSuffix);
    };
    const crd = minimalObject(
      "apiextensions.k8s.io/v1",
      "CustomResourceDefinition",
      "customresourcedefinitions",
    );
    await create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd);
    const custom = {
      path: "/apis/example.com/v1/samples",
      body: minimalObject("example.com/v1", "Sample", "samples"),
    };
    const kinds = [...(await commonKinds()), custom];
    await assertSame(async (server) => {
      const isActive = async () =>
        (await reviewsOf(server, `${core}/configmaps`, {}, { name: "a" })).length === 4;
      await until(isActive, "the webhooks");
      await until(async () => (await server.request("GET", custom.path)).status === 200, "the CRD");
      const lines = [];
      for (const { path, body } of kinds)
        for (const naming of namings(String(body.metadata["name"])))
          lines.push(
            `${path} ${JSON.stringify(naming)}: ${(await reviewsOf(server, path, body, naming)).join()}`,
          );
      return lines;
    });
  });
}

function webhookOf({ port, caBundle }: HookServer, name: string, expression: string) {
  return {
    name: `${name}.example.com`,
    clientConfig: { url: `https://127.0.0.1:${port}/${name}`, caBundle },
    rules: [{ operations: ["CREATE"], apiGroups: ["*"], apiVersions: ["*"], resources: ["*"] }],
    objectSelector: { matchLabels: { watched: "true" } },
    matchConditions: [{ name: "condition", expression }],
    admissionReviewVersions: ["v1"],
    sideEffects: "None",
  };
}

/** Returns the stored kinds that both servers can create, each with a valid object. */
async function commonKinds(): Promise<{ path: string; body: { metadata: JsonObject } }[]> {
  const found = [];
  for (const { group, version, kind, plural, namespaced, verbs } of allKinds) {
    const [root, apiVersion] = group === "" ? ["api", version] : ["apis", `${group}/${version}`];
    const path = `/${root}/${apiVersion}/${namespaced ? "namespaces/default/" : ""}${plural}`;
    const body = minimalObject(apiVersion, kind, plural);
    if (!verbs.includes("list")) continue;
    const { status } = await servers.upstream.request("POST", `${path}?dryRun=All`, body as Json);
    if (status === 201) found.push({ path, body });
  }
  assert.ok(found.length > 40, `only ${found.length} kinds`);
  return found;
}

/** Returns the outcomes, which must be the same on both servers. */
async function assertSame(outcomesOf: (server: Server) => Promise<string[]>): Promise<string[]> {
  const expected = await outcomesOf(servers.upstream);
  assert.deepEqual(await outcomesOf(servers.trivet), expected);
  return expected;
}

async function create(path: string, body: object): Promise<void> {
  for (const server of [servers.upstream, servers.trivet])
    assert.equal(await send(server, "POST", path, body), "201");
}

function dryRun(server: Server, path: string, body: object, headers = {}): Promise<string> {
  return send(server, "POST", `${path}?dryRun=All`, body, headers);
}

/** Returns the status code, followed by the message of an error. */
async function send(
  server: Server,
  method: string,
  path: string,
  body: object,
  headers = {},
): Promise<string> {
  const type = method === "PATCH" ? "application/strategic-merge-patch+json" : "application/json";
  const response = await server.rawRequest(
    method,
    path,
    { ...headers, "content-type": type },
    JSON.stringify(body),
  );
  if (response.status < 300) return String(response.status);
  return `${response.status} ${(JSON.parse(response.body.toString()) as { message: string }).message}`;
}

function maskSuffix(text: string): string {
  return text.replaceAll(/(?<=sample|\.com)[a-z\d]{5}"/g, '*****"');
}
