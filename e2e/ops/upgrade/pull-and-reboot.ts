/**
 * Tests `git pull` followed by a reboot, in a cluster that is too old for a rolling upgrade. The control-plane node n2
 * and the worker n3 start from this checkout, while a fake old release answers in place of n1.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { readIdentity } from "#cluster/state/identity.ts";
import { trivetProgram, waitForNode } from "#lab/cluster.ts";
import { nodeService } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { realLauncher, must, waitFor, waitTimeoutMs } from "../../harness/harness.ts";

const dataDir = "/var/lib/trivet";
/** The worker starts first, because it would otherwise use the API server of n2. */
const pulled = ["n3", "n2"];
const advice =
  /runs Trivet .*0\.[45]\.0, which cannot work with .*git checkout \w+ && trivet restart.*"trivet stop" on all nodes/;

export async function testPullAndReboot(lab: Lab, lastLauncher: string): Promise<void> {
  const startFrom = (program: string, node: string) =>
    lab.spawn(node, nodeService, trivetProgram([program]).serve(lab.host(node)));
  const stop = (nodes: string[]) => Promise.all(nodes.map((node) => lab.stop(node)));
  const all = lab.hosts.map(({ name }) => name);
  await Promise.all([must(realLauncher, ["--compile"]), stop(all)]);
  const fake = [process.execPath, join(import.meta.dirname, "old-node.ts"), dataDir];
  const pid = await lab.spawn("n1", "old-node", fake, { once: true });
  try {
    for (const node of pulled) {
      await startFrom(realLauncher, node);
      await waitFor(`the refusal in the log of ${node}`, () => advice.test(logOf(lab, node)));
      await waitFor(`the refusal in the status of ${node}`, async () =>
        advice.test((await lab.run(node, [realLauncher, "status"])).stdout),
      );
    }
  } finally {
    await stop(pulled);
    process.kill(pid);
    await waitFor("the fake to exit", () => !existsSync(`/proc/${pid}`));
    for (const node of all) await startFrom(lastLauncher, node);
    for (const host of lab.hosts)
      await waitForNode(lab, trivetProgram([lastLauncher]), host, waitTimeoutMs / 1000);
  }
  for (const node of pulled) assert.equal(readIdentity(lab.pathOf(node, dataDir))?.migrations, undefined);
}

/** The log is JSON, in which quotes are escaped. */
function logOf(lab: Lab, node: string): string {
  return readFileSync(lab.host(node).services[nodeService]!.logFile, "utf8").replaceAll(String.raw`\"`, '"');
}
