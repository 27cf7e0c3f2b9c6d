/**
 * Starts a cluster, runs Kubernetes' end-to-end suite against it and reports the results. For a lab (a test cluster on
 * one machine), main.ts starts this program in a sandbox, and the lab is removed with that sandbox.
 */
import { cpSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { defaultLabDir } from "#lab/names.ts";
import { describeMemory, enableVirtualIp, killLeaders, startCluster } from "./cluster.ts";
import { listTests, runTests } from "./ginkgo.ts";
import type { RunTests } from "./ginkgo.ts";
import { testGuests } from "./guests.ts";
import { readKnownFailures } from "./known-failures.ts";
import type { Options } from "./options.ts";
import { Results } from "./results.ts";
import { needsGuests, testSet } from "./test-sets.ts";

try {
  process.exitCode = (await runSuite(JSON.parse(process.argv[2]!) as Options)) ? 0 : 1;
} catch (error) {
  console.error(`error: ${(error as Error).message}`);
  process.exitCode = 2;
}

async function runSuite(options: Options): Promise<boolean> {
  const results = new Results(readKnownFailures());
  if (options.resume !== undefined) results.load(options.resume);
  const sets = options.sets.map(testSet);
  const selected = await listTests(options, sets);
  if (selected.length === 0) throw new Error("no test matches. Check --set, --focus and --skip.");
  const names = selected.filter((name) => !results.isSettled(name));
  if (names.length === 0) {
    console.log(results.summarize(selected, []).text);
    return true;
  }
  const directory = mkdtempSync(join(options.output, "trivet-conformance-"));
  const test: RunTests = async (cluster) => {
    console.log(`running ${names.length} tests; follow them with: tail -f ${directory}/e2e.log`);
    const report = await runTests(options, { sets, names, directory, ...cluster });
    results.record(report.tests);
    results.save(directory);
    const { text, passed } = results.summarize(selected, report.suiteErrors);
    writeFileSync(join(directory, "results.txt"), `${text}\n`);
    console.log(`${text}\n\nresults and logs are in ${directory}`);
    return passed;
  };
  const logs = join(directory, "nodes");
  return options.sets.some(needsGuests) ? testGuests(options, logs, test) : testLab(options, logs, test);
}

async function testLab(options: Options, logs: string, test: RunTests): Promise<boolean> {
  const { suite, sets, killIntervalMs, idleMs } = options;
  const lab = await startCluster(suite.imageArchives, sets.map(testSet));
  try {
    const kubeconfig = killIntervalMs === undefined ? lab.kubeconfig : await enableVirtualIp();
    const finished = new AbortController();
    const [passed, kills] = await Promise.all([
      test({ kubeconfig }).finally(() => finished.abort()),
      killIntervalMs === undefined ? undefined : killLeaders(lab, killIntervalMs, finished.signal),
    ]);
    if (kills !== undefined) console.log(`leader kills: ${kills}`);
    console.log(`resident memory after the tests: ${await describeMemory()}`);
    if (idleMs !== undefined) {
      await delay(idleMs);
      console.log(`resident memory ${idleMs / 1000} s later: ${await describeMemory()}`);
    }
    return passed;
  } finally {
    cpSync(join(defaultLabDir, "logs"), logs, { recursive: true });
  }
}
