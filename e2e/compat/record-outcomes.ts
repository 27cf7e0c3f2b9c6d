/**
 * Records scenarios in outcomes/ from upstream's binaries, and adjusts the outcomes to Trivet's Kubernetes version.
 *
 *   node e2e/compat/record-outcomes.ts NAME...
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { enterLoopbackNamespace } from "../../scripts/loopback.ts";
import { startUpstream } from "../../scripts/upstream.ts";
import { withRealCluster } from "./replay/controllers/cluster.ts";
import { recordControllers } from "./replay/controllers/runner.ts";
import { peerCorpus } from "./replay/controllers/scenario.ts";
import { assertAllPassed } from "./replay/report.ts";

/** Applies the changes from 1.34 (the upstream binaries) to 1.36 that no feature gate enables. */
function adjustToTrivetVersion(outcome: string): string {
  return outcome
    .replaceAll(/"[a-z](?=\w+ (?:Pod|Claim) [^"]* in StatefulSet )/g, (first) => first.toUpperCase())
    .replaceAll(/had untolerated taint \{[^}]*\}/g, "had untolerated taint(s)")
    // In 1.36, a suspended Job has no startTime.
    .replaceAll(/("status":"True","type":"Suspended"\}[^{}]*?)\s*"startTime": ?"\{time\}",/g, "$1");
}

enterLoopbackNamespace();
const names = process.argv.slice(2);
const directory = mkdtempSync(join(tmpdir(), "trivet-record-"));
const upstream = await startUpstream({ directory, port: 0, serviceCidr: "10.96.0.0/16", controllers: true });
try {
  const corpus = {
    ...peerCorpus,
    write: (file: string, text: string) => peerCorpus.write(file, adjustToTrivetVersion(text)),
  };
  const report = await withRealCluster(upstream.kubeconfigPath, (cluster) =>
    recordControllers(cluster, corpus, names),
  );
  assertAllPassed(names, report);
} finally {
  await upstream.close();
  rmSync(directory, { recursive: true, force: true });
}
