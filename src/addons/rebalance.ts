/** The add-on `rebalance` is a switch alone: the leader's controller (`resilience/rebalancer.ts`) follows it. */
import { defineAddon } from "./addon.ts";

export const rebalanceAddon = defineAddon({
  name: "rebalance",
  description: "Spreads replicas again when a node that failed is back",
  requires: [],
  objects: [],
  nextSteps: () => ["To exempt a workload: kubectl annotate deployment NAME trivet.dev/rebalance=false"],
  start: () => Promise.resolve({ close: () => Promise.resolve() }),
});
