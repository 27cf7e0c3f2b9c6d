import assert from "node:assert/strict";
import { test } from "node:test";
import { readRecording } from "#lib/testing/golden.test-support.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { jsonClient, testServer } from "../server.test-support.ts";
import { rbacObjects } from "./rbac.ts";

/** The recording is of 1.36, which has no rules for these resources, and none of these roles and bindings. */
const addedResources = /^(clustertrustbundles|devicetaintrules|podcertificaterequests)\b/;
const addedRoles =
  /:(storage-version-migrator-controller|cluster-trust-bundle-discovery|kube-apiserver-serving-clustertrustbundle-publisher|podcertificaterequestcleaner)$/;

test("default roles and bindings match upstream's", () => {
  const golden = JSON.parse(readRecording("facts/bootstrap-objects.json")) as Record<string, KubeObject[]>;
  const recordedRules = (rules: unknown) =>
    (rules as { resources?: string[] }[] | undefined)?.filter(
      (each) => !addedResources.test(each.resources?.join() ?? ""),
    );
  const byName = (objects: readonly KubeObject[]) =>
    new Map(
      objects.map(
        ({ metadata: { namespace, name, labels }, aggregationRule, rules, roleRef, subjects = [] }) => [
          `${namespace}/${name}`,
          [labels, aggregationRule ?? recordedRules(rules), roleRef, subjects],
        ],
      ),
    );
  const isRecorded = ({ metadata }: KubeObject) => !addedRoles.test(metadata.name ?? "");
  for (const { group, plural, objects } of rbacObjects())
    assert.deepEqual(byName(objects.filter(isRecorded)), byName(golden[`apis/${group}/v1/${plural}`]!));
});

test("a role of an earlier release gets the new permissions, unless an administrator has edited it", async (t) => {
  const backend = new MemoryBackend();
  const start = () => {
    const api = testServer({ backend });
    t.after(() => api.close());
    return jsonClient(api);
  };
  const roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles/system:";
  const rule = (resource: string) => ({ verbs: ["list", "watch"], apiGroups: [""], resources: [resource] });
  const rules = [rule("pods"), rule("services")];
  const before = start();
  await before("PATCH", `${roles}kube-dns?fieldManager=kube-apiserver`, { rules });
  await before("PATCH", `${roles}heapster`, { rules });
  const after = start();
  assert.deepEqual((await after("GET", `${roles}kube-dns`)).body.rules, [...rules, rule("endpoints")]);
  assert.deepEqual((await after("GET", `${roles}heapster`)).body.rules, rules);
});
