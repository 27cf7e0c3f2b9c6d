/**
 * Runs the scheduler's golden scenarios in `testdata/*.txt`. They use the format of the controllers' scenarios, with
 * the commands below. UPDATE_GOLDEN=1 rewrites the expected output after each "----". The first node wins a tie.
 *
 *   put [N]               stores objects, given as YAML documents; `$n` counts from 1 to N
 *   remove KIND KEY
 *   schedule KEY...       schedules and binds these pods, one after another
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { int64Limits, setEveryInt64 } from "#control-plane/controllers/extreme-integers.test-support.ts";
import { asStored, kindOf, runBlock, readObjects } from "#control-plane/controllers/scenario.test-support.ts";
import { World } from "#control-plane/controllers/transcript.test-support.ts";
import { deviceDemandOf } from "#control-plane/dra/demand.ts";
import type { Demand, ClaimAllocation } from "#control-plane/dra/demand.ts";
import { Inventory } from "#control-plane/dra/inventory.ts";
import { AllocationError } from "#control-plane/dra/search.ts";
import { withReservation } from "#kube/kinds/resource/claim-consumers.ts";
import {
  deviceClasses,
  deviceTaintRules,
  pods,
  resourceClaims,
  resourceSlices,
} from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { SchedulerCache } from "#control-plane/manager/scheduler-cache.ts";
import { assertGolden } from "#lib/testing/golden.test-support.ts";
import { schedule } from "./schedule.ts";

const directory = join(import.meta.dirname, "testdata");

for (const name of readdirSync(directory)) {
  const path = join(directory, name);
  test(`scheduling scenarios: ${name.replace(".txt", "")}`, () => {
    const recorded = readFileSync(path, "utf8");
    const actual = runScenarios(recorded);
    assertGolden(path, actual);
  });

  test(`scheduling with every int64 at its limits: ${name.replace(".txt", "")}`, () => {
    for (const limit of int64Limits)
      assert.doesNotMatch(runScenarios(readFileSync(path, "utf8"), limit), /NaN/);
  });
}

function runScenarios(text: string, limit?: bigint): string {
  let world = new World();
  const blocks = text
    .trimEnd()
    .split(/\n\n+/)
    .map((block) => {
      if (block.startsWith("# ")) world = new World();
      return runBlock(block, (command, yaml) => run(world, command, yaml, limit));
    });
  return `${blocks.join("\n\n")}\n`;
}

function run(world: World, command: string, yaml: string, limit: bigint | undefined): string[] {
  const [verb = "", ...words] = command.split(" ");
  switch (verb) {
    case "put":
      for (const object of readObjects(yaml, Number(words[0] ?? "1"))) {
        const stored = world.put(kindOf(object.kind ?? "").resource, asStored(object, world.nowMs));
        if (limit !== undefined) setEveryInt64(stored, limit);
      }
      return [];
    case "remove":
      world.remove(kindOf(words[0] ?? "").resource, words[1] ?? "");
      return [];
    case "schedule":
      return words.flatMap((key) => {
        try {
          return decide(world, key);
        } catch (error) {
          if (error instanceof AllocationError) return [`${key}: error: ${error.message}`];
          throw error;
        }
      });
    default:
      throw new Error(`unknown command: ${command}`);
  }
}

function decide(world: World, key: string): string[] {
  const [namespace = "", name = ""] = key.split("/");
  const pod = world.get(pods, namespace, name) as Pod | undefined;
  if (pod === undefined) throw new Error(`pod ${key} not found`);
  const cache = new SchedulerCache(world);
  for (const each of world.list(pods)) cache.onPod(each, undefined);
  const devices = demandIn(world, pod);
  if (devices === "waits") return [`${key} waits for its claims`];
  const snapshot = { ...cache.snapshot(pod), ...(devices && { devices }) };
  const decision = schedule(pod, snapshot, () => 0);
  if (decision.type === "unschedulable") {
    const { preemption, message } = decision;
    if (preemption === undefined) return [`${key}: ${message}`];
    const victims = preemption.victims.map((each) => each.metadata.name).join(", ");
    return [`${key}: ${message}`, `${key}: ${preemption.nodeName} without ${victims}`];
  }
  const { nodeName, volumes } = decision;
  world.put(pods, { ...pod, spec: { ...pod.spec, nodeName } });
  const bound = volumes.bind.map(
    ({ claim, volume }) => `${key}: claim ${claim.metadata.name} to volume ${volume.metadata.name}`,
  );
  const provisioned = volumes.provision.map(
    (claim) => `${key}: claim ${claim.metadata.name} is provisioned for ${nodeName}`,
  );
  const context = { nodeName, now: new Date(world.nowMs).toISOString(), newUid: () => "(share)" };
  const allocations =
    devices?.allocationsFor(
      snapshot.nodes.find((each) => each.name === nodeName)!,
      context,
    ) ?? [];
  return [
    `${key} -> ${nodeName}`,
    ...bound,
    ...provisioned,
    ...allocations.flatMap((each) => storeAllocation(world, pod, each)),
  ];
}

function demandIn(world: World, pod: Pod): Demand | "waits" | undefined {
  const inventory = new Inventory();
  for (const each of world.list(deviceClasses)) inventory.onClass(each, undefined);
  for (const each of world.list(resourceSlices)) inventory.onSlice(each, undefined);
  for (const each of world.list(deviceTaintRules)) inventory.onRule(each, undefined);
  for (const each of world.list(resourceClaims)) inventory.onClaim(each, undefined);
  const claims = {
    byName: (name: string) => world.get(resourceClaims, pod.metadata.namespace, name),
    ownedByPod: () => world.byIndex(resourceClaims, "controller", pod.metadata.uid),
  };
  return deviceDemandOf(pod, claims, inventory, world.nowMs);
}

function storeAllocation(
  world: World,
  pod: Pod,
  { claim, allocation, mappings = [] }: ClaimAllocation,
): string[] {
  const metadata = { name: claim.metadata.generateName!, ...claim.metadata };
  const status = { ...claim.status, ...(allocation && { allocation }) };
  world.put(resourceClaims, withReservation({ ...claim, metadata, status }, pod));
  const { results = [], config = [] } = allocation?.devices ?? {};
  const [term] = allocation?.nodeSelector?.nodeSelectorTerms ?? [];
  const lines = [
    ...results.map(({ request, pool, device, ...more }) =>
      `${request}: ${pool}/${device} ${JSON.stringify({ ...more, driver: undefined })}`.replace(" {}", ""),
    ),
    ...[...config, ...mappings, ...(term?.matchExpressions ?? [])].map((each) => JSON.stringify(each)),
    ...(allocation !== undefined && term === undefined ? ["on every node"] : []),
  ];
  return lines.map((line) => `  ${metadata.name} ${line}`);
}
