/** Starts a three-node lab for a benchmark. `run.ts` provides a temporary test host that is removed on any exit. */
import { existsSync, writeFileSync } from "node:fs";
import { waitUntil } from "#lib/async/wait.ts";
import { hostCgroups } from "#lab/cgroups.ts";
import { labUp, trivetProgram } from "#lab/cluster.ts";
import { conditionOf, readSnapshot, withApi } from "#lab/drill/cluster.ts";
import { openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import type { LabOptions } from "#lab/layout.ts";

export const launcher = new URL("../../trivet", import.meta.url).pathname;

/** `trivet` is the launcher of the checkout that the nodes run. */
export async function startLab(options: Partial<LabOptions> = {}, trivet = launcher): Promise<Lab> {
  await labUp({ nodes: 3, ...options, program: trivetProgram([trivet]) });
  return openLab(options.dir);
}

/** Limits each host. The limit covers all its processes and its page cache. */
export function limitMemory(lab: Lab, limitMib: number): void {
  for (const { name } of lab.hosts) {
    const files = hostCgroups(lab.id, name).flatMap((path) => [
      `${path}/memory.max`,
      `${path}/memory.limit_in_bytes`,
    ]);
    const file = files.find((each) => existsSync(each));
    if (file === undefined) throw new Error("this machine has no memory controller");
    writeFileSync(file, String(limitMib << 20));
  }
}

export async function enableFencing(lab: Lab): Promise<void> {
  await lab.mustRun("n1", [launcher, "enable", "fencing"]);
  await waitForFencingReady(lab);
}

/** Waits until every node is FencingReady and has no taints. */
export async function waitForFencingReady(lab: Lab): Promise<void> {
  const isFenceable = await withApi(lab, (api) =>
    waitUntil(
      async () => {
        const { nodes } = await readSnapshot(api);
        return nodes.every(
          (node) => conditionOf(node, "FencingReady")?.status === "True" && !node.spec?.taints?.length,
        );
      },
      { timeoutMs: 180_000 },
    ),
  );
  if (!isFenceable) throw new Error("not all nodes became FencingReady and free of taints");
}
