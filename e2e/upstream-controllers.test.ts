/**
 * Upstream's own controller manager and scheduler over Trivet's API server: recorded stories come out as on
 * upstream's, and neither program complains about the API.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { needs } from "#base/needs.test-suite.ts";
import { keepToLoopback } from "../scripts/loopback.ts";
import { startApiOnly } from "../scripts/serve-api.ts";
import { hasUpstream, startUpstreamControllers } from "../scripts/upstream.ts";
import { corpora, missingStories, replay } from "./recorded-stories.ts";

if (hasUpstream) keepToLoopback();

const skip = hasUpstream ? missingStories : needs.condaForge;
/** None with words that have changed since these programs' release: see `record-outcomes.ts`. */
const stories = [
  "deploy-roll-1-1",
  "job-indexed",
  "sts-claims",
  "ds-create",
  "gc-foreground",
  "ns-created",
  "preempt-basic",
  "quota-services",
  "vol-wait-consumer",
];

/** What these programs log as an error over upstream's API server too. */
const usual = [
  /the object has been modified; please apply your changes/,
  /is forbidden: unable to create new content in namespace \S+ because it is being terminated/,
  /not found/,
  // Of an object that has gone meanwhile.
  /Precondition failed: UID in precondition: \S+, UID in object meta: " /,
  /Flexvolume plugin directory/,
  /component has alpha features enabled/,
  /resyncPeriod .* is smaller than resyncCheckPeriod/,
];

test("upstream's controllers and scheduler run on Trivet's API server", { skip }, async () => {
  const directory = mkdtempSync("/tmp/trivet-e2e-controllers-");
  const api = await startApiOnly({ directory, port: 0, serviceCidr: "10.96.0.0/16" });
  const programs = startUpstreamControllers({ directory, ...api });
  try {
    const { failed, passed, output } = await replay(api.kubeconfigPath, corpora.recorded, stories);
    assert.deepEqual(failed, [], output);
    assert.equal(passed.length, stories.length, output);
    const complaints = ["kube-controller-manager", "kube-scheduler"].flatMap((program) =>
      readFileSync(join(directory, `${program}.log`), "utf8")
        .split("\n")
        .filter((line) => /^[WEF]\d/.test(line) && !usual.some((each) => each.test(line))),
    );
    assert.deepEqual(complaints, []);
  } finally {
    for (const each of programs) await each.close();
    await api.close();
    rmSync(directory, { recursive: true, force: true });
  }
});
