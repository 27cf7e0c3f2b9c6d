/**
 * Mutation testing for the simulators (`npm run sim -- --faults`): injects each deliberate bug into one seed after
 * another until it is detected. "core" simulates Raft, "replica" the whole datastore, "machines" node failures, and
 * "replication" a replicated volume.
 */

import assert from "node:assert/strict";
import { findMachineFault, machineFaults } from "./control-plane/machines/deliberate-faults.ts";
import { CoreSimulation } from "./core-simulation.ts";
import { coreFaults } from "./deliberate-faults.ts";
import { replicaFaults } from "./replica-faults.ts";
import type { ReplicaFault } from "./replica-faults.ts";
import { ReplicaSimulation } from "./replica-simulation.ts";
import { findReplicationFault, replicationFaults } from "./replication/deliberate-faults.ts";

/** The maximum number of seeds to try for each bug. */
const limits = { core: 100, replica: 40, machines: 20, replication: 500 };

export interface Finding {
  seed: number;
  message: string;
}

/** Prints one line per bug. Returns true if all bugs were detected. */
export async function proveFaults(kind?: string): Promise<boolean> {
  const selected = searches().filter(([name]) => kind === undefined || name.startsWith(`${kind}:`));
  if (selected.length === 0)
    throw new Error(
      `--faults does not support the kind ${kind}; valid kinds: ${Object.keys(limits).join(", ")}`,
    );
  let missed = 0;
  for (const [name, search] of selected) {
    const finding = await search();
    if (finding === undefined) missed++;
    console.log(
      `${finding === undefined ? "NOT FOUND" : `seed ${finding.seed}`}\t${name}\t${finding?.message ?? ""}`,
    );
  }
  return missed === 0;
}

type Search = () => Promise<Finding | undefined>;

function searches(): [string, Search][] {
  const inCore = Object.keys(coreFaults).map((name): [string, Search] => [
    `core: ${name}`,
    async () => findCoreFault(name, limits.core),
  ]);
  const inReplicas = Object.entries(replicaFaults).map(([name, fault]): [string, Search] => [
    `replica: ${name}`,
    () => findReplicaFault(fault, limits.replica),
  ]);
  const onMachines = Object.entries(machineFaults).map(([name, fault]): [string, Search] => [
    `machines: ${name}`,
    () => findMachineFault(fault, limits.machines),
  ]);
  const inReplication = Object.entries(replicationFaults).map(([name, fault]): [string, Search] => [
    `replication: ${name}`,
    async () => findReplicationFault(fault, limits.replication),
  ]);
  return [...inCore, ...inReplicas, ...onMachines, ...inReplication];
}

/** Returns the first seed, starting at 1, that detects the bug. */
export function findCoreFault(name: string, limit: number): Finding | undefined {
  const fault = coreFaults[name];
  assert.ok(fault !== undefined, name);
  for (let seed = 1; seed <= limit; seed++) {
    try {
      new CoreSimulation(seed, { fault, ...(fault.only === undefined ? {} : { only: fault.only }) }).run();
    } catch (error) {
      return { seed, message: describeDetection(error) };
    }
  }
  return undefined;
}

export async function findReplicaFault(fault: ReplicaFault, limit: number): Promise<Finding | undefined> {
  for (let seed = 1; seed <= limit; seed++) {
    const undo = fault.install?.();
    try {
      await new ReplicaSimulation(seed, {
        ...(fault.only === undefined ? {} : { faults: fault.only }),
        ...(fault.patchMachine === undefined ? {} : { patchMachine: fault.patchMachine }),
      }).run();
    } catch (error) {
      return { seed, message: describeDetection(error) };
    } finally {
      undo?.();
    }
  }
  return undefined;
}

/**
 * Accepts a violated invariant, or a replica that detected the bug and stopped. Any other error is a bug in the
 * simulator.
 */
function describeDetection(error: unknown): string {
  assert.ok(error instanceof Error);
  const cause = error.cause instanceof Error ? error.cause : error;
  assert.match(cause.name, /^(Violation|AssertionError|FatalError)$/, String(error.stack));
  return `${cause.name}: ${cause.message.slice(0, 100)}`;
}
