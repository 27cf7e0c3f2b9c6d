/**
 * Seeds that found a bug, with a description of the bug. A seed reproduces its scenario only while the simulation draws
 * the same random numbers; after new kinds of faults are added, it runs as an ordinary seed. Each bug also has its own
 * test next to the affected code.
 */

import type { MachinesOptions } from "./control-plane/machines/simulation.ts";
import type { FaultName } from "./replication/adversary.ts";

interface Regression {
  seed: number;
  description: string;
  /** The number of steps with faults. Defaults to 10,000. */
  steps?: number;
}

export const regressions: Record<"core" | "replica", Regression[]> = {
  core: [
    { seed: 326, description: "a removed leader with a longer log blocked all elections" },
    { seed: 405, description: "a demoted leader with a longer log blocked all elections" },
    { seed: 427, description: "the applied index exceeded the flushed commit index after a restart" },
    { seed: 5139, description: "the simulation waited for a proposal that the leader had rejected" },
  ],
  replica: [
    { seed: 13, description: "the remains of a torn batch were treated as corruption after later appends" },
    { seed: 51, description: "a snapshot had no rows if its metadata filled a chunk" },
    { seed: 856, description: "a compaction queued behind a snapshot lowered the log's first index" },
    { seed: 589, description: "after a power loss, an election needed the vote of a removed member" },
    {
      seed: 711,
      description: "after a power loss, an election needed the former sole voter, which had lost its data",
    },
    {
      seed: 184,
      description: "a recycled log segment reverted to its old name, but kept its new header",
    },
    {
      seed: 1880,
      description: "startup failed if the disk was full when the log was reset after a snapshot",
    },
    { seed: 36, description: "a late duplicate of a forwarded write was accepted" },
    { seed: 209, description: "a member lost the new addresses of its peers while they were down" },
    { seed: 371, description: "a member lost the address of a peer that had rejoined with a new ID" },
    { seed: 342, description: "the simulation removed the only member that knew the new addresses" },
    {
      seed: 454,
      description: "the simulation's full disk also limited SQLite's in-memory cache",
    },
    {
      seed: 163,
      description: "a second start after a power loss lost the peers' new addresses",
    },
    { seed: 157, description: "the simulation waited for a removed machine to learn new addresses" },
    { seed: 296, description: "a former leader's member list reverted later changes" },
    { seed: 410, description: "the simulation chose a new member without data as the only survivor" },
    { seed: 5041, description: "the simulation's watches did not handle corruption errors" },
    { seed: 189, description: "the simulation kept a machine running that was removed while it started" },
  ],
};

export const machineRegressions: (Omit<Regression, "steps"> & MachinesOptions)[] = [
  {
    seed: 2,
    only: ["workersSwitchRestart"],
    description: "half of the nodes were fenced while their switch restarted",
  },
  {
    seed: 1,
    only: ["siteBoot"],
    layout: { voters: 3, workers: 2, fencing: true, mixed: false, podFailover: false },
    description: "the last node of a booting site was fenced because it was late, or just as it returned",
  },
];

export const replicationRegressions: (Omit<Regression, "steps"> & { only: FaultName[] })[] = [
  {
    seed: 44,
    only: ["diskError", "powerCut", "loseQuorum"],
    description: "a primary whose disk failed while it was frozen handed over to a restarted secondary",
  },
  {
    seed: 8,
    only: ["diskError", "resetConnection"],
    description: "a primary whose disk failed while it was frozen waited for its pod forever",
  },
  {
    seed: 102,
    only: ["force", "powerCut"],
    description: "a forced copy kept the gaps of an interrupted sync",
  },
  {
    seed: 24,
    only: ["moveSecondary", "recover", "failStep"],
    description: "a verification adopted a saved copy set after the primary had connected to a third node",
  },
  {
    seed: 640,
    only: ["force", "failStep"],
    description: "a demoted primary kept its connection and never completed its sync",
  },
  {
    seed: 7,
    only: ["recover", "movePrimary"],
    description: "a verification adopted a takeover that succeeded only in the recovered datastore",
  },
  {
    seed: 232,
    only: ["moveSecondary", "movePrimary", "cutLink"],
    description: "a new peer resumed a frozen primary, and the former peer later missed writes in its sync",
  },
];
