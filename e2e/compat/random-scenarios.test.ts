/** Replays the differences that random scenarios have found. As a slow test, runs such scenarios on upstream's binaries. */
import assert from "node:assert/strict";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { enterLoopbackNamespace } from "../../scripts/loopback.ts";
import { hasUpstream, upstreamPrograms } from "../../scripts/upstream.ts";
import { skipUnlessSlow } from "../harness/harness.ts";
import { compareScenarios, describeFindings } from "./random/comparison.ts";
import { generate } from "./random/generate.ts";
import { versionDifferences } from "./random/known-differences.ts";
import { readRecordings, recordingsDirectory, replay } from "./random/recordings.ts";
import { Upstream } from "./random/sides.ts";
import { signatureOf } from "./random/verdict.ts";

if (hasUpstream && !skipUnlessSlow) enterLoopbackNamespace();

test("recorded random scenarios have upstream's outcomes", async () => {
  const { count, differing } = await replay(readRecordings(recordingsDirectory));
  assert.ok(count > 0, "the recordings are missing");
  assert.equal(describeFindings(differing), "");
});

test(
  "random scenarios have the same outcomes as on upstream's controllers and scheduler",
  { skip: skipUnlessSlow || (!hasUpstream && needs.condaForge) },
  async () => {
    using cache = mkdtempDisposableSync(join(tmpdir(), "trivet-random-"));
    const upstream = new Upstream(cache.path, upstreamPrograms.path(""));
    const scenarios = Array.from({ length: 100 }, (_, seed) => generate(seed));
    await upstream.ensureRuns(scenarios, 1);
    const { differing, inconclusive } = await compareScenarios(scenarios, upstream);
    const unknown = differing.filter(({ difference }) => !versionDifferences.has(signatureOf(difference)));
    assert.equal(describeFindings(unknown), "");
    assert.ok(inconclusive.length < scenarios.length / 10, describeFindings(inconclusive));
  },
);
