import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { isCritical } from "../plan/admission.ts";
import { readManifests } from "./directory.ts";
import { staticPodOf } from "./manifest.ts";

const manifest = (spec = "", name = "web") =>
  `apiVersion: v1\nkind: Pod\nmetadata: {name: ${name}}\nspec: {containers: [{name: c, image: i}], ${spec}}`;
const podOf = (text: string) => staticPodOf({ path: "/m/web.yaml", text }, "n1");

test("a static pod gets the node's name and defaults, and a new UID only if its content changes", () => {
  const pod = podOf(manifest());
  assert.deepEqual(
    [pod.metadata.name, pod.metadata.namespace, pod.spec.restartPolicy],
    ["web-n1", "default", "Always"],
  );
  // Running pods are identified by this UID, so it must be the same in every release.
  assert.equal(pod.metadata.uid, "e80af4aec1354ee5269f5241a40a431e");
  assert.equal(podOf(`# a comment\n${manifest()}`).metadata.uid, pod.metadata.uid);
  assert.notEqual(podOf(manifest("hostPID: true")).metadata.uid, pod.metadata.uid);
  assert.ok(isCritical(pod));
  assert.ok(
    !isCritical({ ...pod, metadata: { ...pod.metadata, creationTimestamp: "2026-01-01T00:00:00Z" } }),
  );
});

test("reports why a manifest is invalid", () => {
  for (const [text, problem] of [
    ["", /apiVersion v1 and kind Pod/],
    ["apiVersion: v1\nkind: Pod", /metadata.name: Required value/],
    ["apiVersion: v1\nkind: Pod\nmetadata: {name: a}", /spec.containers: Required value/],
    [manifest("", "Web"), /metadata.name: a lowercase/],
    [manifest("hostPID: 3"), /cannot unmarshal/],
    [manifest("serviceAccountName: a"), /static pods may not reference serviceaccounts/],
    [manifest("volumes: [{name: v, secret: {secretName: s}}]"), /static pods may not reference secrets/],
  ] as const)
    assert.throws(() => podOf(text), problem);
});

test("the first of two files with the same pod name wins, and hidden files are ignored", (t) => {
  const directory = temporaryDirectory(t);
  for (const name of [".a.swp", "b.yaml", "c.yaml"]) writeFileSync(join(directory, name), manifest());
  const { pods, problems } = readManifests(directory, "n1", { pods: new Map(), problems: [] });
  assert.deepEqual([...pods.keys()], [join(directory, "b.yaml")]);
  assert.match(problems.join(), /c.yaml": .*b.yaml already defines pod default\/web-n1$/);
});
