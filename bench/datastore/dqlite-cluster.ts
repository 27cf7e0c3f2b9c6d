/**
 * Runs a cluster of Debian's dqlite on loopback, with one `dqlite-demo` process per member. That program only hosts the
 * library and assigns roles: clients use dqlite's own protocol, not the demo's HTTP API.
 */
import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { retry } from "#lib/async/wait.ts";
import type { FailoverCluster } from "./cluster-interface.ts";
import { DqliteClient } from "./dqlite-client.ts";
import { DqliteConnection } from "./dqlite-connection.ts";
import type { Scratch } from "./scratch.ts";
import { freePorts, terminateChild } from "./scratch.ts";
import type { WriteDriver } from "./tasks.ts";
import { writeDriverOf } from "./tasks.ts";

interface DqliteMember {
  port: number;
  httpPort: number;
  client: DqliteClient;
  process?: ChildProcess;
}

export class DqliteCluster implements FailoverCluster {
  readonly name = "dqlite";
  readonly #scratch: Scratch;
  readonly #directory: string;
  readonly #members: DqliteMember[];

  private constructor(scratch: Scratch, members: DqliteMember[]) {
    this.#scratch = scratch;
    this.#directory = mkdtempSync(join(scratch.directory, "dqlite-"));
    this.#members = members;
  }

  static async start(scratch: Scratch, size: number): Promise<DqliteCluster> {
    const ports = await freePorts(2 * size);
    const members = ports
      .slice(0, size)
      .map((port, index) => ({ port, httpPort: ports[size + index]!, client: new DqliteClient(port) }));
    const cluster = new DqliteCluster(scratch, members);
    for (const index of members.keys()) await cluster.restart(index);
    await cluster.client(await cluster.leader()).put("ready", Uint8Array.of(1));
    return cluster;
  }

  get size(): number {
    return this.#members.length;
  }

  /** Also waits until every member votes. dqlite does not report how far a member lags. */
  leader(): Promise<number> {
    return this.#waitFor("a leader", async () => {
      using stack = new DisposableStack();
      const connections = this.#members.map(({ port }) => stack.use(new DqliteConnection(port)));
      const ports = await Promise.all(connections.map((connection) => connection.leaderPort()));
      const leader = this.#members.findIndex(({ port }) => ports.every((each) => each === port));
      if (leader < 0) throw new Error("the members do not agree");
      if ((await connections[leader]!.countVoters()) < this.size) throw new Error("not all members vote");
      return leader;
    });
  }

  client(member: number): DqliteClient {
    return this.#members[member]!.client;
  }

  directDriver(member: number): WriteDriver {
    return writeDriverOf(this.client(member));
  }

  async kill(member: number): Promise<void> {
    const { process } = this.#members[member]!;
    if (process !== undefined) await terminateChild(process, "SIGKILL");
  }

  async restart(member: number): Promise<{ tookMs: number }> {
    const startedMs = performance.now();
    // A client that was idle has not noticed that its leader was killed.
    for (const { client } of this.#members) client.disconnect();
    this.#launch(member);
    // The demo opens its HTTP port once it has joined and has reached the leader.
    await this.#waitFor(`member ${member}`, async () => {
      const socket = connect(this.#members[member]!.httpPort, "127.0.0.1");
      await once(socket, "connect");
      socket.destroy();
    });
    return { tookMs: performance.now() - startedMs };
  }

  async close(): Promise<void> {
    await Promise.all(this.#members.map((_, index) => this.kill(index)));
    for (const { client } of this.#members) client.disconnect();
  }

  #launch(index: number): void {
    const member = this.#members[index]!;
    const args = [
      `--dir=${this.#directory}`,
      `--db=127.0.0.1:${member.port}`,
      `--api=127.0.0.1:${member.httpPort}`,
      ...(index === 0 ? [] : [`--join=127.0.0.1:${this.#members[0]!.port}`]),
    ];
    const log = openSync(join(this.#directory, "log"), "a");
    member.process = this.#scratch.adopt(spawn("dqlite-demo", args, { stdio: ["ignore", log, log] }));
    closeSync(log);
  }

  /** The timeout covers two role adjustments, which dqlite makes every 30 s. */
  #waitFor<T>(what: string, attempt: () => Promise<T>): Promise<T> {
    return retry(attempt, { timeoutMs: 70_000 }).catch((cause: unknown) => {
      const log = readFileSync(join(this.#directory, "log"), "utf8").slice(-1500);
      throw new Error(`timed out waiting for ${what} of dqlite: ${log}`, { cause });
    });
  }
}
