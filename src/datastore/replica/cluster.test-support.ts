/**
 * Runs a test cluster of real datastore members (replicas) on loopback, each with its own thread, data directory and
 * port.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Logger } from "#lib/base/ports.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import type { PeerAuthority } from "./peers/certificates.test-support.ts";
import { createPeerAuthority } from "./peers/certificates.test-support.ts";
import { startReplica } from "./start-replica.ts";
import type { ReplicaHandle, ReplicaOptions, ReplicaStatus } from "./types.ts";

const verbose = process.env["TRIVET_TEST_LOG"] !== undefined;
const logAt = (level: string, name: string) => (message: string, fields?: Record<string, unknown>) => {
  if (verbose) console.error(name, level, message, fields ?? "");
};

export function testLogger(name: string): Logger {
  return {
    debug: logAt("debug", name),
    info: logAt("info", name),
    warn: logAt("warn", name),
    error: logAt("error", name),
  };
}

export class TestCluster {
  readonly directory = mkdtempSync(join(tmpdir(), "trivet-replica-"));
  readonly issue: PeerAuthority;
  readonly handles: ReplicaHandle[] = [];
  readonly #overrides: Partial<ReplicaOptions>;

  private constructor(issue: PeerAuthority, overrides: Partial<ReplicaOptions>) {
    this.issue = issue;
    this.#overrides = overrides;
  }

  /** Bootstraps one node and joins the rest. Resolves when the cluster has the expected number of voters. */
  static async start(count: number, overrides: Partial<ReplicaOptions> = {}): Promise<TestCluster> {
    const cluster = new TestCluster(await createPeerAuthority(), overrides);
    const first = await startReplica({
      ...(await cluster.#commonOptions(0)),
      mode: { type: "bootstrap", member: { name: "node0", apiAddress: "", failureDomain: "" } },
    });
    cluster.handles.push(first);
    await until(async () => (await first.status()).ready, "a first leader");
    await Promise.all(Array.from({ length: count - 1 }, (_, at) => cluster.#join(at + 1)));
    const voters = Math.min(count % 2 === 0 ? count - 1 : count, 3);
    await cluster.until((status) => status.members.filter((m) => m.role === "voter").length === voters);
    return cluster;
  }

  /** Adds a node and waits until it is ready. */
  join(overrides: Partial<ReplicaOptions> = {}): Promise<ReplicaHandle> {
    return this.#join(this.handles.length, overrides);
  }

  async #join(at: number, overrides: Partial<ReplicaOptions> = {}): Promise<ReplicaHandle> {
    const common = await this.#commonOptions(at);
    const grant = await this.handle(0).addMember({
      name: `node${at}`,
      address: `127.0.0.1:${common.listen.port}`,
      apiAddress: "",
      failureDomain: "",
    });
    const handle = await startReplica({
      ...common,
      mode: { type: "join", grant },
      ...overrides,
    });
    this.handles[at] = handle;
    await until(async () => (await handle.status()).ready, `node${at} to be ready`);
    return handle;
  }

  /** Restarts a stopped node on its old port. */
  async restart(at: number, overrides: Partial<ReplicaOptions> = {}): Promise<ReplicaHandle> {
    const handle = await startReplica({
      ...(await this.#commonOptions(at)),
      mode: { type: "restart" },
      ...overrides,
    });
    this.handles[at] = handle;
    return handle;
  }

  /** Starts a replica from another data directory under the given node name. The caller must stop it. */
  async open(dataDir: string, name: string, overrides: Partial<ReplicaOptions> = {}): Promise<ReplicaHandle> {
    return startReplica({
      dataDir,
      listen: { host: "127.0.0.1", port: 0 },
      tls: await this.issue(name),
      logger: testLogger(name),
      mode: { type: "restart" },
      ...overrides,
    });
  }

  handle(at: number): ReplicaHandle {
    const handle = this.handles[at];
    if (handle === undefined) throw new Error(`there is no node ${at}`);
    return handle;
  }

  async leader(): Promise<number> {
    let found = -1;
    await this.until((status) => {
      found = this.handles.findIndex((handle) => handle.memberId === status.leaderId);
      return found >= 0 && status.ready;
    });
    return found;
  }

  /** Makes a node the leader. Retries, because on a busy host the node may not catch up before a transfer times out. */
  async lead(at: number): Promise<void> {
    const { memberId } = this.handle(at);
    await until(async () => {
      if ((await this.handle(at).status()).leaderId === memberId) return true;
      await this.handle(at)
        .transferLeadership(memberId)
        .catch(() => undefined);
      return false;
    }, `node${at} to lead`);
  }

  /** Waits until the status of any of the given nodes satisfies the condition. */
  async until(condition: (status: ReplicaStatus) => boolean, among: number[] = [0]): Promise<void> {
    await until(async () => {
      for (const at of among) if (condition(await this.handle(at).status())) return true;
      return false;
    }, String(condition));
  }

  /** Kills all nodes. A graceful stop would only waste time on leadership transfers. */
  async close(): Promise<void> {
    await Promise.all(this.handles.map((handle) => handle.kill()));
    rmSync(this.directory, { recursive: true, force: true });
  }

  dataDir(at: number): string {
    return join(this.directory, `node${at}`);
  }

  async #commonOptions(at: number) {
    return {
      dataDir: this.dataDir(at),
      listen: { host: "127.0.0.1", port: this.handles[at]?.port ?? (await freePort()) },
      tls: await this.issue(`node${at}`),
      logger: testLogger(`node${at}`),
      ...this.#overrides,
    };
  }
}
