import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { readIfExists } from "#lib/host/files.ts";
import { cpuManagerStatePath, removeCpuManagerState, writeCpuManagerState } from "./cpu-manager-state.ts";

test("the file follows the policy, unless it is another kubelet's checkpoint", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-kubelet-"));
  const path = cpuManagerStatePath(directory.path);
  for (const policy of ["none", "static"]) writeCpuManagerState(directory.path, policy);
  assert.equal(readIfExists(path), '{"policyName":"static"}');
  removeCpuManagerState(directory.path);
  assert.equal(readIfExists(path), undefined);

  const checkpoint = '{"policyName":"none","defaultCpuSet":"","checksum":1}';
  writeFileSync(path, checkpoint);
  writeCpuManagerState(directory.path, "static");
  removeCpuManagerState(directory.path);
  assert.equal(readIfExists(path), checkpoint);
});
