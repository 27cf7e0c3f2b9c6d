import assert from "node:assert/strict";
import { after, test } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Change } from "#ops/undo/plan/timeline.ts";
import type { Viewer } from "./history.ts";
import { readHistory } from "./history.ts";
import { undo } from "./undo.ts";

const api = testServer();
after(() => api.close());

function change(revision: number, type: Change["type"], kind: string, name: string): Change {
  const metadata = { name, uid: name, ...(kind !== "Namespace" && { namespace: "default" }) };
  const identity = { apiVersion: "v1", kind, metadata };
  const before: KubeObject = { ...identity, data: { key: "c2VjcmV0" } };
  return {
    revision,
    timeMs: revision,
    type,
    identity,
    before: () => (type === "created" ? undefined : before),
  };
}

const changes = [
  change(1, "deleted", "ConfigMap", "of-the-last-tenant"),
  change(2, "created", "Namespace", "default"),
  change(3, "deleted", "ConfigMap", "settings"),
  change(4, "deleted", "Secret", "password"),
];

function viewer(name: string, ...groups: string[]): Viewer {
  const [start, end] = [{ revision: 0, timeMs: 0 }, changes.at(-1)!];
  return {
    client: createClient({ transport: api.handler, userAgent: "test", user: { name, groups } }),
    journal: { start, end, changes, gaps: [], sizeBytes: 0 },
    definitions: [],
  };
}

test("history is visible only to users who can currently list the kind, and restores use their permissions", async () => {
  const [admin, bob] = [viewer("admin", "system:masters"), viewer("bob")];
  const [group, metadata] = ["rbac.authorization.k8s.io", { name: "bob", namespace: "default" }];
  await admin.client.create(
    { group, version: "v1", plural: "roles" },
    {
      metadata,
      rules: [
        { apiGroups: [""], resources: ["configmaps"], verbs: ["*"] },
        { apiGroups: [""], resources: ["secrets"], verbs: ["create"] },
      ],
    },
  );
  await admin.client.create(
    { group, version: "v1", plural: "rolebindings" },
    {
      metadata,
      roleRef: { apiGroup: group, kind: "Role", name: "bob" },
      subjects: [{ kind: "User", name: "bob" }],
    },
  );
  const names = async (user: Viewer) => (await readHistory(user, {})).changes.map(({ name }) => name);
  assert.deepEqual(await names(admin), ["of-the-last-tenant", "default", "settings", "password"]);
  assert.deepEqual(await names(bob), ["settings"]);
  assert.doesNotMatch(JSON.stringify(await readHistory(admin, {})), /c2VjcmV0/);

  const environment = { clock: systemClock, timeoutMs: 0, readNewChanges: async () => [] };
  const undelete = (type: string, name: string, planId?: string) =>
    undo(bob, { type, namespace: "default", name, planId }, environment);
  await assert.rejects(undelete("Secret", "password"), /no deletion of secret "password"/);
  await assert.rejects(undelete("ConfigMap", "of-the-last-tenant"), /no deletion of configmap/);
  const { plan } = await undelete("ConfigMap", "settings");
  assert.equal((await undelete("ConfigMap", "settings", plan.id)).result?.summary, "1 object restored");
});
