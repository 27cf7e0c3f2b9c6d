/** A lab of three whole nodes whose files a test corrupts. It restarts the nodes that exit, as a service manager would. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { inflictDamage } from "#datastore/store/file-damage.test-support.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { openLab } from "#lab/lab.ts";
import { isAlive } from "#lab/processes.ts";
import { waitUntil } from "#lib/async/wait.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";
import { Api } from "../../harness/api.ts";
import type { TestLab } from "../../harness/lab.ts";

const timeoutMs = 1_200_000;

export class DamagedLab {
  readonly lab: TestLab;
  /** The names of the ConfigMaps that every node must serve. */
  readonly #written: string[] = [];

  constructor(lab: TestLab) {
    this.lab = lab;
  }

  api(node: string): Api {
    return new Api(this.lab.kubeconfig, `https://${this.lab.node(node).address}:16443`);
  }

  path(node: string, file: string): string {
    return join(this.lab.node(node).dataDir, file);
  }

  log(node: string): string {
    return readFileSync(`/var/lib/trivet-lab/logs/${node}-trivet.log`, "utf8");
  }

  async isRunning(node: string): Promise<boolean> {
    return isAlive((await openLab()).host(node).services["trivet"]?.process);
  }

  /** Creates a ConfigMap through n1, and returns its value. */
  async write(): Promise<string> {
    const name = `written-${this.#written.length}`;
    const metadata = { name, namespace: "default" };
    await this.lab.api.apply({
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata,
      data: { value: valueOf(name) },
    });
    this.#written.push(name);
    return valueOf(name);
  }

  /** Flips a bit wherever a stopped node's store has the value. */
  corruptValue(node: string, value: string): void {
    const directory = this.path(node, "replica");
    const places = readdirSync(directory, { recursive: true, encoding: "utf8" })
      .filter((file) => /^state\.db(-values\/.*)?$/.test(file))
      .map((file) => ({ file, at: readFileSync(join(directory, file)).lastIndexOf(value) }))
      .filter(({ at }) => at >= 0);
    assert.ok(places.length > 0, `${node} has stored ${value}`);
    for (const place of places) inflictDamage(directory, { kind: "flip", bit: 0, ...place });
  }

  async status(node: string): Promise<NodeStatus> {
    return JSON.parse(await this.api(node).text("/trivet/v1/status", 20_000)) as NodeStatus;
  }

  /** Waits until every node is ready and intact, and serves all writes. */
  async untilHealed(isDone = (_status: NodeStatus): boolean => true): Promise<void> {
    const starts = new Map<string, number>();
    const isHealed = async (): Promise<boolean> => {
      for (const { name } of this.lab.nodes) {
        if (await this.isRunning(name)) continue;
        starts.set(name, (starts.get(name) ?? 0) + 1);
        assert.ok(starts.get(name)! <= 3, `${name} keeps exiting: ${this.log(name).slice(-1000)}`);
        await (await openLab()).start(name);
      }
      for (const { name } of this.lab.nodes.toReversed()) {
        const status = await this.status(name).catch(() => undefined);
        if (!status?.ready || !status.highAvailability.enabled || status.corruption || !isDone(status))
          return false;
      }
      return true;
    };
    assert.ok(await waitUntil(isHealed, { timeoutMs, intervalMs: 1000 }), "all nodes heal");
    for (const { name } of this.lab.nodes) await this.requireServing(name);
  }

  async requireServing(node: string): Promise<void> {
    const found = await this.api(node).list(configMaps);
    const values = new Map(found.map(({ metadata, data }) => [metadata.name, data?.["value"]]));
    for (const name of this.#written) assert.equal(values.get(name), valueOf(name), `${name} on ${node}`);
  }
}

function valueOf(name: string): string {
  return `the value of ${name}.`;
}
