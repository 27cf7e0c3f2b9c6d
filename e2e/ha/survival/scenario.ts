/**
 * Observes sample applications while a test injects a fault into a lab (a test cluster on one machine). A client
 * (`DrillClient`) connects to their Services continuously, and the StatefulSet's process must never run twice.
 */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { DrillClient } from "#lab/drill/client.ts";
import { conditionOf, isReady, readClusterStatus, readSnapshot, withApi } from "#lab/drill/cluster.ts";
import type { Snapshot } from "#lab/drill/cluster.ts";
import { findStableTargets } from "#lab/drill/drill.ts";
import { countFailed, isHealthy, outageOf } from "#lab/drill/outages.ts";
import { formatOutage } from "#cli/lab/drill-report.ts";
import { deploySamples } from "#lab/drill/samples.ts";
import { chooseTargets } from "#lab/drill/targets.ts";
import type { Target } from "#lab/drill/targets.ts";
import { openLab } from "#lab/lab.ts";
import { monotonicMs } from "#lab/processes.ts";
import { waitFor } from "../../harness/harness.ts";
import { UniquenessWatch } from "./uniqueness.ts";

/** Reads the cluster's objects. It reopens the lab each time, because a watchdog may have restarted a node. */
export async function snapshot(): Promise<Snapshot> {
  return waitFor("a response from the API", async () => withApi(await openLab(), readSnapshot));
}

export async function leader(): Promise<string> {
  return waitFor(
    "a leader",
    async () => (await withApi(await openLab(), readClusterStatus)).highAvailability.leader || false,
  );
}

function isFenceable(node: Node): boolean {
  return isReady(node) && !node.spec?.taints?.length && conditionOf(node, "FencingReady")?.status === "True";
}

export async function waitForHealthyNodes(): Promise<void> {
  await waitFor("all nodes are Ready and can be fenced", async () => {
    for (const node of (await snapshot()).nodes)
      assert.ok(
        isFenceable(node),
        `${node.metadata.name} has ${JSON.stringify({ taints: node.spec?.taints, conditions: node.status?.conditions })}`,
      );
    return true;
  });
}

/**
 * Places the single-replica pods on `podNode` and a client on `clientNode`, runs the steps, and reports the outages
 * that the client saw.
 */
export async function runScenario(
  t: TestContext,
  podNode: string,
  clientNode: string,
  steps: (scenario: Scenario) => Promise<void>,
): Promise<void> {
  const lab = await openLab();
  await withApi(lab, (api) => deploySamples(api, podNode));
  const before = await snapshot();
  const { targets } = chooseTargets(before);
  const client = await DrillClient.start(lab.host(clientNode), targets);
  const uniqueness = new UniquenessWatch();
  try {
    assert.equal(
      (await findStableTargets(client, targets)).length,
      4,
      "all Services answer before the fault",
    );
    const scenario = new Scenario(client, targets, before);
    await steps(scenario).finally(() => {
      t.diagnostic(`client on ${clientNode}; db-0 ran on ${[...uniqueness.seen].join(", ")}`);
      for (const line of scenario.summary()) t.diagnostic(line);
    });
    assert.ok(uniqueness.seen.has(podNode), "the StatefulSet's process was seen");
    assert.deepEqual(uniqueness.overlaps, [], "the StatefulSet's process ran twice");
  } finally {
    uniqueness.stop();
    client.stop();
  }
}

class Scenario {
  readonly #client: DrillClient;
  readonly #targets: readonly Target[];
  readonly #before: Snapshot;
  readonly #fromMs = monotonicMs();

  constructor(client: DrillClient, targets: readonly Target[], before: Snapshot) {
    this.#client = client;
    this.#targets = targets;
    this.#before = before;
  }

  /** Waits until the client has probed for this long. */
  async observeFor(seconds: number): Promise<void> {
    const untilMs = monotonicMs() + seconds * 1000;
    await this.#client.until(() => this.#client.knownUntilMs >= untilMs);
  }

  /** Waits until the named Services, or all of them, respond reliably. */
  async waitForServices(...names: string[]): Promise<void> {
    const fromMs = monotonicMs();
    for (const target of this.#targets)
      if (names.length === 0 || names.includes(target.service.metadata.name!))
        await waitFor(`${target.name} answers`, () => isHealthy(this.#client.attempts(target, fromMs)));
  }

  assertNoFailedConnections(): void {
    for (const target of this.#targets.filter(({ service }) => service.spec?.selector !== undefined))
      assert.equal(
        countFailed(this.#client.attempts(target, this.#fromMs)),
        0,
        `failed connections to ${target.name}`,
      );
  }

  async assertNothingMoved(): Promise<void> {
    assert.deepEqual(containersOf(await snapshot()), containersOf(this.#before));
  }

  summary(): string[] {
    return this.#targets.map((target) => {
      const outage = outageOf(this.#client.attempts(target, this.#fromMs));
      const later = outage.later
        .map(({ fromMs, toMs, failed }) => `; ${failed} from ${fromMs} to ${toMs} ms`)
        .join("");
      return `${target.name}: outage ${formatOutage(outage)}, ${outage.failed} of ${outage.connections} failed${later}`;
    });
  }
}

function containersOf({ pods }: Snapshot): string[] {
  return pods
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .map(
      ({ metadata, spec, status }) =>
        `${metadata.name} on ${spec?.nodeName}: ${status?.containerStatuses?.[0]?.containerID}`,
    );
}
