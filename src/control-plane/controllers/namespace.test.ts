import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import { configMaps, namespaces, pods } from "#kube/kinds/resources.ts";
import type { Resource } from "#kube/kinds/object.ts";
import type { Action } from "./controller.ts";
import { namespaceController } from "./namespace.ts";
import { namesIn, refuse, store, withCache } from "./objects.test-support.ts";
import { World } from "./transcript.test-support.ts";

const policies: Resource = {
  group: "networking.k8s.io",
  version: "v1",
  plural: "networkpolicies",
  kind: "NetworkPolicy",
  namespaced: true,
};

test("NetworkPolicies outlive the pods of a deleted namespace, whatever keeps the pods", () => {
  const blockers: { finalizers?: string[]; failing?: Action["type"]; error?: StatusError }[] = [
    { finalizers: ["example.com/wait"] },
    { failing: "list", error: new StatusError("Timeout", "no response") },
    { failing: "delete", error: new StatusError("Forbidden", "denied by a webhook") },
    { failing: "delete", error: new StatusError("NotFound", "a webhook chooses its own reason") },
  ];
  for (const { finalizers = [], failing, error } of blockers) {
    const world = new World();
    const verbs = ["list", "delete"];
    world.respond = () => ({ failures: {}, resources: [policies, pods].map((each) => ({ ...each, verbs })) });
    world.reject = (action) =>
      action.type === failing && "resource" in action && action.resource.kind === "Pod" ? error : undefined;
    world.put(namespaces, {
      metadata: { name: "team", deletionTimestamp: "2026-01-01T00:00:00Z" },
      spec: { finalizers: ["kubernetes"] },
    });
    world.put(pods, { metadata: { name: "web", namespace: "team", finalizers } });
    world.put(policies, { metadata: { name: "deny", namespace: "team" } });
    const remaining = (): number => {
      world.runOnce(namespaceController, "team");
      return world.list(policies).length;
    };
    assert.equal(remaining(), 1, error?.message ?? "a finalizer");
    world.reject = () => undefined;
    world.remove(pods, "team/web");
    assert.equal(remaining(), 0, error?.message ?? "a finalizer");
  }
});

function terminatingTeam(verbs: string[], failures = {}): World {
  const world = new World();
  world.respond = () => ({ failures, resources: [{ ...configMaps, verbs }] });
  store(world, "Namespace", "team", { deletionTimestamp: "2026-01-01T00:00:00Z" });
  for (const name of ["a", "b"]) store(world, "ConfigMap", name, { namespace: "team" });
  return world;
}

test("an object that is deleted concurrently does not leave the others behind", () => {
  const world = terminatingTeam(["list", "delete"]);
  refuse(world, "delete", "NotFound", "a");
  world.runOnce(namespaceController, "team");
  assert.deepEqual(namesIn(world, configMaps), ["a"]);
  assert.deepEqual(world.list(namespaces)[0]!.spec.finalizers, ["kubernetes"]);
});

test("objects are deleted one by one if their collection cannot be deleted", () => {
  for (const reason of ["MethodNotAllowed", "NotFound"] as const) {
    const world = terminatingTeam(["list", "delete", "deletecollection"]);
    refuse(world, "deleteCollection", reason);
    world.runOnce(namespaceController, "team");
    assert.deepEqual(namesIn(world, configMaps), []);
  }
});

test("a recreated namespace keeps its content while its predecessor is still cached", () => {
  const [cache, world] = [terminatingTeam([]), terminatingTeam(["list", "delete"])];
  store(world, "Namespace", "team", { uid: "second" });
  world.runOnce(withCache(namespaceController, cache), "team");
  assert.deepEqual(namesIn(world, configMaps), ["a", "b"]);
});

test("a discovery failure counts the failing groups, unless discovery fails as a whole", () => {
  const world = terminatingTeam([], { "b.io/v1": "down", "a.io/v1": "down" });
  const message = (): string | undefined => {
    world.runOnce(namespaceController, "team");
    return world.list(namespaces)[0]!.status.conditions![0]!.message;
  };
  assert.equal(
    message(),
    "Discovery failed for some groups, 2 failing: unable to retrieve the complete list of server APIs: a.io/v1: down, b.io/v1: down",
  );
  refuse(world, "discover", "Timeout");
  assert.equal(message(), "refused");
});

test("a failed deletion is reported, and keeps the namespace", () => {
  const world = terminatingTeam(["list", "delete", "deletecollection"]);
  refuse(world, "deleteCollection", "Forbidden");
  world.runOnce(namespaceController, "team");
  const { spec, status } = world.list(namespaces)[0]!;
  assert.equal(status.conditions![2]!.message, "Failed to delete all resource types, 1 remaining: refused");
  assert.deepEqual(spec.finalizers, ["kubernetes"]);
});

test("a resource that is no longer served does not keep the namespace", () => {
  const world = terminatingTeam(["list", "delete"]);
  refuse(world, "list", "NotFound");
  world.runOnce(namespaceController, "team");
  assert.deepEqual(world.list(namespaces)[0]!.spec.finalizers, []);
});
