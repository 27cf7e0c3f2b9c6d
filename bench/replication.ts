/**
 * Measures replicated volumes in three user-mode Linux guests (e2e/guests). It uses the running guests if there are
 * any. `memory` and `speed` disable the add-on, so the cluster must have no other replicated volume.
 *
 *     npm run bench -- replication [--parts NAME,...] [--quick] [--rounds N] [--seconds N]
 *
 * With `--beside DIR`, `memory` also measures another checkout, which shows the cost of the disabled add-on.
 */
import { parseArgs } from "node:util";
import { GuestCluster } from "../e2e/guests/cluster.ts";
import { outageEvents } from "./replication/events.ts";
import { measureMemory } from "./replication/memory.ts";
import { measureOutages } from "./replication/outage.ts";
import { measureSpeed } from "./replication/speed.ts";
import { measureWriteThrough } from "./replication/write-through.ts";

const { values } = parseArgs({
  options: {
    parts: { type: "string" },
    quick: { type: "boolean" },
    rounds: { type: "string" },
    seconds: { type: "string" },
    beside: { type: "string" },
  },
});
const rounds = Number(values.rounds ?? (values.quick ? 1 : 5));
const seconds = Number(values.seconds ?? (values.quick ? 3 : 10));
const memory = values.quick ? { volumes: 3, settleMs: 10_000 } : { volumes: 9, settleMs: 70_000 };

const cluster = new GuestCluster();
const parts = new Map([
  ["memory", () => measureMemory(cluster, { ...memory, beside: values.beside })],
  ["speed", () => measureSpeed(cluster, { rounds, seconds })],
  ["write-through", () => measureWriteThrough(cluster, { rounds, seconds })],
]);
const available = [...outageEvents.map(({ name }) => name), ...parts.keys()];
const selected = values.parts?.split(",") ?? available;
const unknown = selected.find((name) => !available.includes(name));
if (unknown !== undefined) {
  console.error(`unknown part "${unknown}"; available: ${available.join(", ")}`);
  process.exit(1);
}

await cluster.use(async () => {
  const events = outageEvents.filter(({ name }) => selected.includes(name));
  if (events.length > 0) await measureOutages(cluster, events, rounds);
  for (const name of selected) await parts.get(name)?.();
});
