/**
 * Tests `git pull` under a running node of each earlier release. After the pull, the node cannot load any more of its
 * own source.
 */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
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
import { cloneRelease } from "./clone.ts";
import { earlierReleases, skipUnlessHistory } from "./releases.ts";

const skip = skipUnlessRoot || skipUnlessHistory || (!hasKubectl && needs.debianPackages);
const crash = 'if (process.argv[2] === "serve") throw new Error("a bug");\n';

for (const earlier of earlierReleases.toReversed())
  test(`a pulled clone of ${earlier.version}: failed trial, rollback, upgrade`, { skip }, async (t) => {
    const directory = mkdtempSync("/var/tmp/trivet-pulled-");
    const dataDir = join(directory, "data");
    t.after(async () => {
      await must(launcher, ["reset", "--yes", "--data-dir", dataDir]);
      rmSync(directory, { recursive: true });
    });
    const clone = await cloneRelease(earlier.commit, directory);
    const trivet = (args: string[], input = "") =>
      must(clone.launcher, [...args, "--data-dir", dataDir], {
        env: clone.env,
        input,
        timeoutMs: 4 * waitTimeoutMs,
      });
    await trivet(["up"]);
    const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
    await startPodOnEachNode(kubectl);
    const [containers, node] = [await describeContainers(kubectl), findNode(dataDir)];
    const endpoint = await endpointOf(dataDir);

    await clone.pull(crash);
    const status = await trivet(["status"]);
    assert.ok(status.includes(`upgrade: ${version} is installed`), status);
    if (earlier.version !== "0.1.0")
      assert.partialDeepStrictEqual(await endpoint.inspect(), {
        version: earlier.version,
        installed: { version },
        hasWayBack: true,
      });
    assert.deepEqual(findNode(dataDir), node);

    await assert.rejects(
      trivet(["upgrade"]),
      /the node exited: Error: a bug .*; the upgrade was rolled back/,
    );
    assert.equal(runningVersion(dataDir), earlier.version);
    assert.match(readdirSync(join(dataDir, "backups")).join(), /before-upgrade/);
    assert.match(readFileSync(join(dataDir, "trivet.log"), "utf8"), /"msg":"stopped"/);

    // A cluster upgrade sends these steps if a later node fails.
    await clone.pull();
    const step = (request: object) => trivet(["upgrade-step"], `${JSON.stringify(request)}\n`);
    for (const to of [{ version }, "previous"]) {
      const move = { id: randomUUID(), to, timeoutMs: waitTimeoutMs };
      await step({ step: "move", move });
      assert.match(await step({ step: "inspect" }), new RegExp(`"lastMove":{"id":"${move.id}"}`));
      assert.equal(runningVersion(dataDir), to === "previous" ? earlier.version : version);
    }
    // The earlier release's own code answers here.
    if (earlier.version !== "0.1.0") assert.equal((await endpoint.inspect()).version, earlier.version);

    await trivet(["upgrade"]);
    assert.equal((await endpoint.inspect()).version, version);
    assert.deepEqual(await describeContainers(kubectl), containers);
  });

async function endpointOf(dataDir: string): Promise<NodeSteps> {
  const { name, ports } = readIdentity(dataDir)!;
  const credentials = await issueCredentials(readAuthorities(dataDir).cluster);
  return remoteSteps(name, () =>
    connectToUpgradeEndpoint({ name, host: "127.0.0.1", port: ports.agent }, credentials),
  );
}
