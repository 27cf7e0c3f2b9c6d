import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { clusterRoleBindings, clusterRoles } from "#kube/kinds/resources.ts";
import { bindRoleToOwnNodes } from "./binding-migration.ts";
import { roleName } from "./plan/setup.ts";

test("a role that is bound to all of system:nodes is bound to Trivet's nodes only", async () => {
  const api = new TestApi();
  await bindRoleToOwnNodes(api.client);
  const subject = { apiGroup: clusterRoles.group, kind: "Group", name: "system:nodes" };
  const roleRef = { apiGroup: clusterRoles.group, kind: "ClusterRole", name: roleName };
  await api.client.create(clusterRoleBindings, {
    metadata: { name: roleName },
    roleRef,
    subjects: [subject],
  });
  await bindRoleToOwnNodes(api.client);
  await bindRoleToOwnNodes(api.client);
  const { subjects } = await api.client.get(clusterRoleBindings, undefined, roleName);
  assert.deepEqual(subjects, [{ ...subject, name: "trivet:nodes" }]);
  assert.equal(api.requests.filter((each) => each.startsWith("PUT")).length, 1);
});
