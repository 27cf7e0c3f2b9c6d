import assert from "node:assert/strict";
import { test } from "node:test";
import type { VolumeProjection } from "#kube/kinds/types/core-v1.d.ts";
import type { PodSpec } from "../types.ts";
import { formatMap } from "./field-ref.ts";
import { container, podOf } from "./pod-fixture.test-support.ts";
import { volumeFiles } from "./volume-files.ts";

function tokenFile(spec: Partial<PodSpec>, path = "token", others: VolumeProjection[] = []) {
  const files = volumeFiles(
    { name: "v", projected: { sources: [...others, { serviceAccountToken: { path } }] } },
    {
      pod: podOf(spec),
      podIps: [],
      node: { nodeName: "n", hostIps: [], allocatable: { cpu: 1, memory: 1, "ephemeral-storage": 1 } },
      configMap: () => undefined,
      secret: () => undefined,
      token: () => "t",
    },
  );
  return [...files].flatMap(([name, { mode, user }]) => [name, mode, user]);
}

test("a token has mode 0600 if its reader is known", () => {
  const as = (runAsUser: number) => ({ securityContext: { runAsUser } });
  assert.deepEqual(tokenFile({}), ["token", 0o644, undefined]);
  assert.deepEqual(tokenFile(as(7)), ["token", 0o600, 7]);
  assert.deepEqual(tokenFile({ ...as(7), containers: [container("a", as(8))] }), ["token", 0o600, 8]);
  assert.deepEqual(tokenFile({ ...as(7), initContainers: [container("a", as(8))] }), [
    "token",
    0o644,
    undefined,
  ]);
  assert.deepEqual(tokenFile({ initContainers: [container("a", as(8))] }), ["token", 0o644, undefined]);
  assert.deepEqual(tokenFile({ securityContext: { fsGroup: 9 } }), ["token", 0o600, undefined]);
});

test("paths are cleaned, and cannot use reserved names or escape the volume", () => {
  assert.equal(tokenFile({}, "./a//b/")[0], "a/b");
  for (const path of [".", "/a", "a/../../b", "./..data"])
    assert.throws(() => tokenFile({}, path), /invalid path/);
});

test("an empty source of a projected volume adds no file", () => {
  // Earlier releases stored such a source when they dropped `clusterTrustBundle`.
  assert.deepEqual(tokenFile({}, "token", [{}]), ["token", 0o644, undefined]);
});

test("the downward API quotes unprintable characters as Go does", () => {
  assert.equal(formatMap({ note: "\u001B[1m\u0007\u00A0é" }), String.raw`note="\x1b[1m\a\u00a0é"`);
});
