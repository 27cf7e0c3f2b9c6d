/**
 * Tests `git pull` under a running node of the last release. After the pull, the node cannot load any more of its
 * own source.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { previousRelease } from "#lib/base/old-releases.ts";
import { version } from "#lib/base/version.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { findNode, runningVersion } from "#ops/service/process-control.ts";
import { connectToUpgradeEndpoint, issueCredentials } from "#ops/upgrade/endpoint-client.ts";
import { remoteSteps } from "#ops/upgrade/step-stream.ts";
import type { NodeSteps } from "#ops/upgrade/steps.ts";
import { hasKubectl, Kubectl, launcher, must, waitTimeoutMs, skipUnlessRoot } from "../../harness/harness.ts";
import { describeContainers, startPodOnEachNode } from "./workloads.ts";
import { cloneLastRelease } from "./clone.ts";
import { skipUnlessHistory } from "./releases.ts";

const skip = skipUnlessRoot || skipUnlessHistory || (!hasKubectl && needs.debianPackages);

test("a pulled clone: failed trial, rollback, upgrade", { skip }, async (t) => {
  const directory = mkdtempSync("/var/tmp/trivet-pulled-");
  const dataDir = join(directory, "data");
  t.after(async () => {
    await must(launcher, ["reset", "--yes", "--data-dir", dataDir]);
    rmSync(directory, { recursive: true });
  });
  const clone = await cloneLastRelease(directory);
  const trivet = (args: string[]) =>
    must(clone.launcher, [...args, "--data-dir", dataDir], {
      env: clone.env,
      timeoutMs: 4 * waitTimeoutMs,
    });
  await trivet(["up"]);
  const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
  await startPodOnEachNode(kubectl);
  const [containers, node] = [await describeContainers(kubectl), findNode(dataDir)];
  const endpoint = await endpointOf(dataDir);

  const bug = join(directory, "bug");
  writeFileSync(bug, "");
  await clone.pull(
    `if (process.argv[2] === "serve" && process.getBuiltinModule("fs").existsSync("${bug}")) throw new Error("a bug");\n`,
  );
  const status = await trivet(["status"]);
  assert.ok(status.includes(`upgrade: ${version} is installed`), status);
  assert.partialDeepStrictEqual(await endpoint.inspect(), {
    version: previousRelease.version,
    installed: { version },
    canRollBack: true,
  });
  assert.deepEqual(findNode(dataDir), node);

  await assert.rejects(trivet(["upgrade"]), /the node exited: Error: a bug .*; the upgrade was rolled back/);
  assert.equal(runningVersion(dataDir), previousRelease.version);
  assert.match(readdirSync(join(dataDir, "backups")).join(), /before-upgrade/);
  assert.match(readFileSync(join(dataDir, "trivet.log"), "utf8"), /"msg":"stopped"/);

  // The rebuilt tree of the last release answers here.
  assert.equal((await endpoint.inspect()).version, previousRelease.version);

  rmSync(bug);
  await trivet(["upgrade"]);
  assert.equal((await endpoint.inspect()).version, version);
  assert.deepEqual(await describeContainers(kubectl), containers);
});

async function endpointOf(dataDir: string): Promise<NodeSteps> {
  const { name, role, ports } = readIdentity(dataDir)!;
  const credentials = await issueCredentials(readAuthorities(dataDir).cluster);
  return remoteSteps({ name, role }, () =>
    connectToUpgradeEndpoint({ name, host: "127.0.0.1", port: ports.agent }, credentials),
  );
}
