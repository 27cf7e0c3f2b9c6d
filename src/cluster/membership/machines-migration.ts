/** Records the machines that joined or were removed while the cluster kept no records, before their traces are erased. */
import { recordMachines } from "#cluster/pki/machine-records.ts";
import { surveyMachines } from "./machine-traces.ts";
import type { TraceSources } from "./machine-traces.ts";

/** Upstream kubelets and hollow nodes are recorded when they are removed. */
export async function backfillMachines(sources: TraceSources): Promise<void> {
  const trivetNodes = (await sources.nodes.list()).filter(({ runsTrivet }) => runsTrivet);
  const machines = await surveyMachines({ ...sources, nodes: { list: async () => trivetNodes } });
  for (const [name, entries] of Map.groupBy(machines, (each) => each.name))
    await recordMachines(sources.backend, name, entries);
}
