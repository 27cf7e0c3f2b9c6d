/**
 * Measures whether the nodes of a three-node lab release memory after load, and whether retained memory grows with each
 * round. Every round creates and deletes namespaces, CRDs, pods and watches, and then idles for `--seconds`.
 *
 *     npm run bench -- churn [--quick] [--rounds 3] [--seconds 360]
 */
import { setTimeout as delay } from "node:timers/promises";
import { defaultDataDir } from "#lib/host/paths.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { labSummary } from "#lab/cluster.ts";
import { churnNamespace } from "./churn/workload.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { startLab } from "./lab/lab.ts";
import { printTable } from "./table.ts";

const { quick, seconds, rounds } = benchOptions({ seconds: 360, rounds: 3 });
const clients = 3;
const namespacesPerClient = quick ? 1 : 8;
/** Long enough for a node to collect the garbage of its startup. */
const startupSeconds = Math.min(seconds, 90);
/** Generous, so that a slow server on a busy host is not considered dead. */
const timeoutMs = 120_000;

const lab = await startLab();
const { nodes, kubeconfig } = labSummary(lab, { dataDir: defaultDataDir });
const rows = [await measure("startup", startupSeconds)];
for (let round = 1; round <= rounds; round++) {
  await Promise.all(Array.from({ length: clients }, (_, client) => runClient(`churn-${round}-${client}`)));
  rows.push(await measure(`round ${round}`, seconds));
}
printTable(
  `Memory of n1, n2 and n3 in MB: ${clients * namespacesPerClient} namespaces per round, then idle for ${seconds} s`,
  ["after", "resident", "resident when idle", "private when idle"],
  rows,
);

/** Names are never reused and each namespace has its own connection, so that state keyed by either shows as growth. */
async function runClient(prefix: string): Promise<void> {
  for (let index = 0; index < namespacesPerClient; index++) {
    const transport = httpsTransport({ ...readKubeconfig(kubeconfig).transport, pingIntervalMs: timeoutMs });
    try {
      await churnNamespace(
        createClient({ transport: transport.handler, userAgent: "churn", deadlineMs: timeoutMs }),
        `${prefix}-${index}`,
      );
    } finally {
      await transport.close();
    }
  }
}

async function measure(phase: string, idleSeconds: number): Promise<string[]> {
  const read = (key: "residentMb" | "privateMb"): string =>
    nodes.map(({ pid }) => memoryOf(pid)[key].toFixed(0)).join(", ");
  const loaded = read("residentMb");
  logProgress(`${phase}: ${loaded} MB`);
  await delay(idleSeconds * 1000);
  const idle = read("residentMb");
  logProgress(`${phase}, idle: ${idle} MB`);
  return [phase, loaded, idle, read("privateMb")];
}
