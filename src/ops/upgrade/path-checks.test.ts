import assert from "node:assert/strict";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { updateNodeSettings } from "#cluster/state/node-settings.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { checkPaths } from "./path-checks.ts";

test("the checks name each path that the node will refuse", (t) => {
  const [dataDir, inputs] = [temporaryDirectory(t), temporaryDirectory(t)];
  const at = (name: string): string => join(inputs, name);
  for (const name of ["manifests", "static"]) mkdirSync(at(name), { mode: 0o755 });
  const kubelet = {
    apiVersion: "kubelet.config.k8s.io/v1beta1",
    kind: "KubeletConfiguration",
    staticPodPath: at("static"),
  };
  const files = { "manifests/app.yaml": "", "policy.yaml": "", "kubelet.yaml": JSON.stringify(kubelet) };
  for (const [name, text] of Object.entries(files)) writeFileSync(at(name), text, { mode: 0o644 });
  updateNodeSettings(dataDir, {
    "manifest-dir": at("manifests"),
    "image-dir": at("missing"),
    "audit-policy-file": at("policy.yaml"),
    "kubelet-config": at("kubelet.yaml"),
  });
  const named = (): string[] =>
    checkPaths(dataDir)
      .flatMap((risk) => /but (\S+) is world-writable/.exec(risk)?.[1] ?? risk)
      .map((path) => basename(path));
  assert.deepEqual(named(), []);
  for (const name of ["manifests/app.yaml", "policy.yaml", "static"]) chmodSync(at(name), 0o777);
  assert.deepEqual(named().sort(), ["app.yaml", "policy.yaml", "static"]);
});
