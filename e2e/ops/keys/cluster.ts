/** A lab whose keys change. Each request reads a node's kubeconfig again, as a user's next command would. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { findRegistryBinary } from "#addons/registry/binary.ts";
import { rotationStatusSchema } from "#cluster/rotation/messages.ts";
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import { isBefore, phases } from "#cluster/pki/phases.ts";
import { openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { parseJson } from "#lib/base/validate.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { StatusReport } from "#ops/inspect/status-report.ts";
import { registryCache } from "../../../scripts/test-programs/registry.ts";
import {
  Kubectl,
  launcher,
  skipUnlessCurrentKubectl,
  skipUnlessRoot,
  waitFor,
  waitTimeoutMs,
} from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { Writer } from "../../harness/writer.ts";

const registry = findRegistryBinary(registryCache);
if (registry !== undefined) process.env["PATH"] += `:${dirname(registry)}`;
const hasPrograms = registry !== undefined && findExecutable("etcdctl") !== undefined;
export const skipUnlessPrograms =
  skipUnlessRoot || skipUnlessCurrentKubectl || (!hasPrograms && needs.debianPackages);

/** The home directory is on the node's own disk, so that each node has its own ~/.kube/config. */
export const commandOptions = { env: { HOME: "/var/lib" }, timeoutMs: 2 * waitTimeoutMs };

export class Cluster {
  readonly lab: Lab;
  /** The hosts that are no longer nodes. */
  readonly removed = new Set<string>();
  #writers = 0;

  constructor(lab: Lab) {
    this.lab = lab;
  }

  static async up(...args: Parameters<typeof TestLab.up>): Promise<Cluster> {
    await TestLab.up(...args);
    return new Cluster(await openLab());
  }

  /** Returns the names of the nodes that have one of these roles, or of all nodes. */
  nodes(...roles: Lab["hosts"][number]["role"][]): string[] {
    return this.lab.hosts
      .filter(({ name, role }) => !this.removed.has(name) && (roles.length === 0 || roles.includes(role)))
      .map(({ name }) => name);
  }

  dataDir(node: string): string {
    return this.lab.pathOf(node, "/var/lib/trivet");
  }

  endpoint(node: string): string {
    return `${this.lab.host(node).address}:16443`;
  }

  kubectl(node = "n1"): Kubectl {
    return new Kubectl(`${this.dataDir(node)}/kubeconfig`, `https://${this.endpoint(node)}`);
  }

  trivet(node: string, ...args: string[]): Promise<string> {
    return this.lab.mustRun(node, [launcher, ...args], commandOptions);
  }

  /** Like `trivet`, but the result includes the warnings and progress on stderr. */
  transcript(node: string, ...args: string[]): Promise<string> {
    return this.lab.mustRun(node, ["sh", "-c", 'exec "$0" "$@" 2>&1', launcher, ...args], commandOptions);
  }

  async status(node = "n1"): Promise<StatusReport> {
    return JSON.parse(await this.trivet(node, "status", "--format", "json")) as StatusReport;
  }

  async rotation(node = "n1"): Promise<RotationStatus> {
    const body = await this.kubectl(node).api.text("/trivet/v1/keys", 10_000);
    return parseJson(rotationStatusSchema, body, "the rotation's status");
  }

  /** Waits until the rotation to this generation is done, and every node is online and has replaced all its keys. */
  async waitForGeneration(generation: number): Promise<void> {
    // Each phase has its own timeout, because all of them together take minutes on a loaded machine.
    for (const phase of phases)
      await waitFor(`the phase ${phase}`, async () => {
        const status = await this.rotation();
        return !isBefore(status.position, { generation, phase }) || assert.fail(JSON.stringify(status));
      });
    await waitFor(`all nodes to have the keys of generation ${generation}`, async () => {
      const status = await this.rotation();
      const finished = status.nodes.filter(
        ({ isOnline, position }) =>
          isOnline && position !== undefined && !isBefore(position, { generation, phase: "rekey" }),
      );
      assert.deepEqual(
        [status.position.generation, status.position.phase, finished.map(({ name }) => name).toSorted()],
        [generation, "done", this.nodes()],
        JSON.stringify(status),
      );
      return true;
    });
  }

  /** Runs `body` under writes, and verifies that none was lost. Returns the stopped writer, for its statistics. */
  async underWrites(body: () => Promise<void>): Promise<Writer> {
    const { kubeconfig } = this.kubectl();
    const endpoints = this.nodes("control-plane").map((node) => this.endpoint(node));
    const writer = new Writer(`keys${++this.#writers}`, kubeconfig, endpoints, {
      rereadsKubeconfig: true,
      isFrugal: true,
    }).start();
    const waitForWrites = (count: number) =>
      waitFor("writes", () => writer.count >= count || assert.fail(writer.lastError));
    try {
      await waitForWrites(10);
      await body();
      await waitForWrites(writer.count + 10);
    } finally {
      await writer.stop();
    }
    await writer.stopAndVerify({ kubeconfig, endpoint: this.endpoint("n1") });
    return writer;
  }
}
