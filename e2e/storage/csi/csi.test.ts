/**
 * Tests volume plugins on a real containerd. `recorded.yaml` has the upstream kubelet's outcome of each scenario. The
 * slow test runs the upstream kubelet again, and rewrites the file if UPDATE_GOLDEN=1.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { parse, stringify } from "yaml";
import { needs } from "#lib/testing/needs.test-support.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { unmountBelow } from "#node/volumes/mounts.ts";
import { hasUpstream } from "../../../scripts/upstream.ts";
import { missingContainers } from "../../harness/containers.ts";
import { must, skipUnlessSlow } from "../../harness/harness.ts";
import { startScratchNode } from "../../node/pods/scratch-node.ts";
import type { ScratchNode } from "../../node/pods/scratch-node.ts";
import { serialCases, concurrentCases } from "./failures.ts";
import { realDrivers } from "./real-drivers.ts";
import { VolumeFixture } from "./fixture.ts";
import { normalized, volumeScenarios } from "./scenarios.ts";

const recordingPath = join(import.meta.dirname, "recorded.yaml");
const recorded = () => parse(readFileSync(recordingPath, "utf8")) as Record<string, unknown>;

async function runScenario(node: ScratchNode, kubeletDir: string, name: string): Promise<unknown> {
  await using fixture = new VolumeFixture(node, kubeletDir, name);
  const outcome = normalized(await volumeScenarios[name]!(fixture), kubeletDir);
  await fixture.released();
  return outcome;
}

test(
  "the upstream kubelet matches the recording",
  { skip: skipUnlessSlow || missingContainers || (!hasUpstream && needs.condaForge) },
  async (t) => {
    const node = await startScratchNode("kubelet", { nodeStatusUpdateFrequency: "2s" });
    t.after(() => node.close());
    const results = Object.keys(volumeScenarios).map(
      async (name) => [name, await runScenario(node, join(node.directory, "kubelet"), name)] as const,
    );
    const outcomes = Object.fromEntries(await Promise.all(results));
    if (process.env["UPDATE_GOLDEN"])
      writeFileSync(recordingPath, stringify(outcomes, { lineWidth: 0, sortMapEntries: true }));
    assert.deepEqual(outcomes, recorded());
  },
);

describe("volume plugins", { skip: missingContainers }, () => {
  const stack = new AsyncDisposableStack();
  let kubeletDir: string;
  let node: ScratchNode;
  let count = 0;
  before(async () => {
    kubeletDir = stack.adopt(await mkdtemp("/tmp/trivet-kubelet-"), removeTree);
    // A real node makes all host mounts shared. The test shares only its own directory.
    stack.defer(() => unmountBelow(kubeletDir));
    await must("mount", ["--bind", "--make-private", kubeletDir, kubeletDir]);
    await must("mount", ["--make-shared", kubeletDir]);
    node = await startScratchNode("trivet", { kubeletDir, hasSeLinux: true });
    stack.defer(() => node.close());
  });
  after(() => stack.disposeAsync());
  const run = (cases: typeof serialCases) => {
    for (const [title, body] of Object.entries(cases))
      test(title, async () => {
        await using fixture = new VolumeFixture(node, kubeletDir, `case-${++count}`);
        await body(fixture);
        await fixture.released();
      });
  };

  describe("concurrent cases", { concurrency: true }, () => {
    for (const name of Object.keys(volumeScenarios))
      test(`matches the upstream kubelet: ${name}`, async () =>
        assert.deepEqual(await runScenario(node, kubeletDir, name), recorded()[name]));
    run(concurrentCases);
  });
  describe("manifests of real drivers", { skip: skipUnlessSlow }, () => run(realDrivers));
  describe("serial cases", () => run(serialCases));
});
