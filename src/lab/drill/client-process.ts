/**
 * Entry point of the client that probes Services during a drill (a simulated node failure). It runs in a node's network
 * namespace, receives its destinations over IPC, connects to each ten times a second without waiting for earlier
 * connections, and reports each round in order. It exits with its parent.
 */
import { monotonicMs } from "../processes.ts";
import type { Round } from "./client.ts";
import { createTcpProbe } from "./connection.ts";
import { intervalMs } from "./outages.ts";
import type { Destination } from "./targets.ts";

process.once("disconnect", () => process.exit());
process.once("message", (destinations: Destination[]) => {
  const connectors = destinations.map(createTcpProbe);
  let sent = Promise.resolve();
  setInterval(() => {
    const atMs = monotonicMs();
    const results = Promise.all(connectors.map((connect) => connect()));
    sent = sent.then(async () => void process.send?.({ atMs, results: await results } satisfies Round));
  }, intervalMs);
});
