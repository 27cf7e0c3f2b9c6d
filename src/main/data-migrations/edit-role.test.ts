import assert from "node:assert/strict";
import { test } from "node:test";
import { expandRule } from "#apiserver/auth/rule-notation.ts";
import { clusterRoles } from "#kube/kinds/resources.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { denyEndpointsToEditors } from "./edit-role.ts";
import { authorOfRules, autoUpdate } from "#apiserver/server/bootstrap/rbac.ts";

const name = "system:aggregate-to-edit";
const ruleWith = (endpoints: string) =>
  expandRule(
    `create,delete,deletecollection,patch,update | core | configmaps,${endpoints}events,persistentvolumeclaims,replicationcontrollers,replicationcontrollers/scale,secrets,serviceaccounts,services,services/proxy`,
  );
const ownRule = expandRule("update | core | endpoints | mine");
const rules = [ruleWith("endpoints,"), ownRule];

async function migrated(fieldManager: string, annotations = {}) {
  const { client } = new TestApi();
  await client.create(clusterRoles, { metadata: { name, annotations }, rules }, { fieldManager });
  await denyEndpointsToEditors(client);
  return client.get(clusterRoles, undefined, name);
}

test("the edit role loses its default permission to write Endpoints, and keeps its author", async () => {
  for (const author of ["kube-apiserver", "kubectl-edit"]) {
    const role = await migrated(author);
    assert.deepEqual([role.rules, authorOfRules(role.metadata)], [[ruleWith(""), ownRule], author]);
  }
});

test("a role that is exempt from updates stays unchanged", async () => {
  assert.deepEqual((await migrated("kube-apiserver", { [autoUpdate]: "false" })).rules, rules);
});
