import assert from "node:assert/strict";
import { test } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { apiServerSettings } from "#cluster/state/settings/api-server.ts";
import { readNamed } from "#kube/config-file/shapes.ts";
import { admissionSwitches } from "#kube/contracts/admission-plugins.ts";

test("each plugin that a setting names can be disabled, and Trivet's own remain", async (t) => {
  async function pluginsThatRun(disabledAdmission: string[]): Promise<Set<string>> {
    const api = testServer({ enabledAdmission: Object.keys(admissionSwitches), disabledAdmission });
    t.after(() => api.close());
    await api.ready();
    await jsonClient(api)("POST", "/api/v1/namespaces/default/configmaps", { metadata: { name: "a" } });
    const { body } = await api.handler({
      method: "GET",
      path: "/metrics",
      query: "",
      headers: {},
      body: new Uint8Array(),
      user: { name: "admin", groups: ["system:masters"] },
      signal: t.signal,
    });
    const text = new TextDecoder().decode(body as Uint8Array);
    return new Set(text.match(/(?<=admission_controller_admission_duration_seconds_count\{name=")\w+/g));
  }
  const names = new Set(Object.keys(admissionSwitches));
  const all = await pluginsThatRun([]);
  assert.deepEqual(names.difference(all), new Set());
  assert.deepEqual(await pluginsThatRun([...names]), all.difference(names));
});

test("the setting rejects unknown plugins and NodeRestriction", () => {
  const { shape } = apiServerSettings["disable-admission-plugins"];
  const read = (text: string) => readNamed(shape, text, "/", () => "it");
  assert.deepEqual(read("Priority,PodSecurity"), ["Priority", "PodSecurity"]);
  assert.throws(() => read("RBACEscalation"), /takes CertificateApproval, .*, not "RBACEscalation"/);
  assert.throws(() => read("Priority,NodeRestriction"), /cannot include NodeRestriction/);
});
