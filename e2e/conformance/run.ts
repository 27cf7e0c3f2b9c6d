/**
 * Starts a lab (a test cluster on one machine), runs Kubernetes' end-to-end suite against it and reports the results.
 * main.ts starts this program in a sandbox, and the lab is removed with that sandbox.
 */
import { cpSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { defaultLabDir } from "#lab/lab.ts";
import { describeMemory, enableVirtualIp, killLeaders, startCluster } from "./cluster.ts";
import { listTests, runTests } from "./ginkgo.ts";
import { readKnownFailures } from "./known-failures.ts";
import type { Options } from "./options.ts";
import { Results } from "./results.ts";
import { testSets } from "./test-sets.ts";
import type { TestSet } from "./test-sets.ts";

try {
  process.exitCode = (await runSuite(JSON.parse(process.argv[2]!) as Options)) ? 0 : 1;
} catch (error) {
  console.error(`error: ${(error as Error).message}`);
  process.exitCode = 2;
}

async function runSuite(options: Options): Promise<boolean> {
  const results = new Results(readKnownFailures());
  if (options.resume !== undefined) results.load(options.resume);
  const sets = options.sets.map((name): TestSet => testSets[name]);
  const selected = await listTests(options, sets);
  if (selected.length === 0) throw new Error("no test matches. Check --set, --focus and --skip.");
  const names = selected.filter((name) => !results.isSettled(name));
  if (names.length === 0) {
    console.log(results.summarize(selected, []).text);
    return true;
  }
  const directory = mkdtempSync(join(options.output, "trivet-conformance-"));
  const lab = await startCluster(options.suite.imageArchives, sets);
  try {
    const kubeconfig = options.killIntervalMs === undefined ? lab.kubeconfig : await enableVirtualIp();
    console.log(`running ${names.length} tests; follow them with: tail -f ${directory}/e2e.log`);
    const finished = new AbortController();
    const [report, kills] = await Promise.all([
      runTests(options, { sets, names, kubeconfig, directory }).finally(() => finished.abort()),
      options.killIntervalMs === undefined
        ? undefined
        : killLeaders(lab, options.killIntervalMs, finished.signal),
    ]);
    results.record(report.tests);
    results.save(directory);
    const { text, passed } = results.summarize(selected, report.suiteErrors);
    writeFileSync(join(directory, "results.txt"), `${text}\n`);
    console.log(`${text}\n`);
    if (kills !== undefined) console.log(`leader kills: ${kills}`);
    console.log(`resident memory after the tests: ${await describeMemory()}`);
    if (options.idleMs !== undefined) {
      await delay(options.idleMs);
      console.log(`resident memory ${options.idleMs / 1000} s later: ${await describeMemory()}`);
    }
    return passed;
  } finally {
    cpSync(join(defaultLabDir, "logs"), join(directory, "nodes"), { recursive: true });
    console.log(`results and logs are in ${directory}`);
  }
}
