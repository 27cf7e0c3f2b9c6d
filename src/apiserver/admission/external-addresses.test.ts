import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";

const rbac = "/apis/rbac.authorization.k8s.io/v1";
const services = "/api/v1/namespaces/default/services";
const everything = { apiGroups: ["*"], resources: ["*"], verbs: ["*"] };
const service = (name: string, externalIPs: string[]) => ({
  metadata: { name },
  spec: { type: "LoadBalancer", ports: [{ name: "web", port: 80 }], externalIPs },
});

test("no right within a namespace lets a user direct an outside address to a Service", async (t) => {
  const { as, grant } = await start(t);
  await grant("team", everything, "default");
  const [team, admin] = [as("team"), as()];
  assert.equal(await team("POST", "", service("taken", ["192.0.2.1"])), 403);
  assert.equal(await team("POST", "", service("web", [])), 201);
  assert.equal(await team("PATCH", "/web", { spec: { externalIPs: ["192.0.2.1"] } }), 403);
  const status = { loadBalancer: { ingress: [{ ip: "192.0.2.2" }] } };
  assert.equal(await team("PATCH", "/web/status", { status }), 403);

  assert.equal(await admin("PATCH", "/web", { spec: { externalIPs: ["192.0.2.1"] } }), 200);
  assert.equal(await admin("PATCH", "/web/status", { status }), 200);
  assert.equal(await team("PATCH", "/web", { spec: { selector: { app: "next" } } }), 200);
  const ports = [{ name: "dns", port: 53 }];
  assert.equal(await team("PATCH", "/web", { spec: { ports } }), 403);
  assert.equal(await team("PATCH", "/web", { spec: { ports, externalIPs: null } }), 200);
});

test("a user who writes Services in all namespaces may use any address, and others those they were granted", async (t) => {
  const { as, grant } = await start(t);
  await grant("gitops", { apiGroups: [""], resources: ["services"], verbs: ["create", "patch"] });
  assert.equal(await as("gitops")("POST", "", service("any", ["192.0.2.1"])), 201);
  assert.equal(await as("gitops")("PATCH", "/any", { spec: { externalIPs: ["192.0.2.2"] } }), 200);
  await grant("team", everything, "default");
  await grant("team", {
    apiGroups: ["trivet.dev"],
    resources: ["externalips"],
    verbs: ["use"],
    resourceNames: ["192.0.2.3"],
  });
  assert.equal(await as("team")("POST", "", service("both", ["192.0.2.3", "192.0.2.4"])), 403);
  assert.equal(await as("team")("POST", "", service("own", ["192.0.2.3"])), 201);
});

test("DenyServiceExternalIPs also stops administrators from adding an external IP", async (t) => {
  const admin = (await start(t, ["DenyServiceExternalIPs"])).as();
  assert.equal(await admin("POST", "", service("web", ["192.0.2.1"])), 403);
  assert.equal(await admin("POST", "", service("web", [])), 201);
  assert.equal(await admin("PATCH", "/web", { spec: { externalIPs: ["192.0.2.1"] } }), 403);
});

async function start(t: TestContext, enabledAdmission: string[] = []) {
  const api = testServer({ enabledAdmission });
  t.after(() => api.close());
  await api.ready();
  const call = jsonClient(api);
  return {
    /** Without a name, the user is an administrator. */
    as: (name?: string) => async (method: "POST" | "PATCH", path: string, body: object) =>
      (await call(method, `${services}${path}`, body, name ? { user: { name, groups: [] } } : {})).status,
    async grant(name: string, rule: object, namespace?: string): Promise<void> {
      const [prefix, kind] = namespace
        ? [`${rbac}/namespaces/${namespace}/`, "Role"]
        : [`${rbac}/cluster`, "ClusterRole"];
      await call("POST", `${prefix}roles`, { metadata: { name }, rules: [rule] });
      await call("POST", `${prefix}rolebindings`, {
        metadata: { name },
        roleRef: { apiGroup: "rbac.authorization.k8s.io", kind, name },
        subjects: [{ kind: "User", name }],
      });
    },
  };
}
