/** Creates the cluster for the drills, three lab hosts that each run a datastore, and checks its health. */
import { mkdirSync, readdirSync, readFileSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { createLab, openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { signal, waitForExit } from "#lab/processes.ts";
import type { PeerAuthority } from "#datastore/replica/peers/certificates.test-support.ts";
import { createPeerAuthority } from "#datastore/replica/peers/certificates.test-support.ts";
import type { JoinGrant, ReplicaStatus } from "#datastore/replica/types.ts";
import type { NodeSettings } from "../drill-node.ts";
import { NodeLink } from "./node-link.ts";

const peerPort = 19001;
const clientPort = 7100;
const dataDir = "/var/lib/drill";
const nodeScript = join(import.meta.dirname, "../drill-node.ts");

export class DrillCluster {
  readonly lab: Lab;
  readonly links = new Map<string, NodeLink>();

  private constructor(lab: Lab) {
    this.lab = lab;
  }

  static async up(dir: string): Promise<DrillCluster> {
    await DrillCluster.remove(dir);
    const lab = await createLab({
      dir,
      nodes: 3,
      subnet: "10.66.80.0/24",
      delayMs: 0,
      diskSizeMiB: 600,
      movableClocks: true,
    });
    const cluster = new DrillCluster(lab);
    try {
      const issue = await createPeerAuthority();
      for (const { name, address } of lab.hosts) await cluster.#add(name, address, issue);
      await cluster.waitUntilHealthy(180_000);
    } catch (error) {
      await cluster.down();
      throw error;
    }
    return cluster;
  }

  static async remove(dir: string): Promise<void> {
    const existing = await openLab(dir).catch(() => undefined);
    await existing?.down();
  }

  get names(): string[] {
    return this.lab.hosts.map(({ name }) => name);
  }

  link(name: string): NodeLink {
    const link = this.links.get(name);
    if (link === undefined) throw new Error(`node ${name} does not exist`);
    return link;
  }

  /**
   * Signals the node's process, in any state, and waits for it to exit. After SIGKILL, peers see only closed
   * connections.
   */
  async killProcess(name: string, signalName: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    const found = this.lab.host(name).services["trivet"]?.process;
    if (found === undefined) return;
    signal(found, signalName);
    if (!(await waitForExit(found, 180_000))) throw new Error(`the process of ${name} did not exit`);
  }

  /** Resolves with the leader's name once all three members are voters, online and caught up. */
  async waitUntilHealthy(timeoutMs: number): Promise<string> {
    let lastStatuses = "nothing";
    let leader: string | undefined;
    const recovered = await waitUntil(
      async () => {
        const requests = [...this.links.values()].map((link) => link.control<ReplicaStatus>("status"));
        const results = await Promise.allSettled(requests);
        const statuses = results.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
        lastStatuses = JSON.stringify(results.map(summary));
        const leaderStatus = statuses.find((status) => status.leaderId === status.memberId);
        const allCaughtUp =
          leaderStatus?.members.length === 3 &&
          leaderStatus.members.every(
            ({ role, online, lagEntries }) =>
              role === "voter" && online && lagEntries >= 0 && lagEntries < 50,
          );
        const agreed = statuses.every((each) => each.ready && each.leaderId === leaderStatus?.memberId);
        if (statuses.length < 3 || !allCaughtUp || !agreed) return false;
        leader = leaderStatus.members.find(({ id }) => id === leaderStatus.memberId)?.name;
        return true;
      },
      { timeoutMs },
    );
    if (!recovered || leader === undefined)
      throw new Error(`the cluster did not recover within ${timeoutMs / 1000} s: ${lastStatuses}`);
    return leader;
  }

  log(name: string): string {
    return readFileSync(join(this.lab.dir, "logs", `${name}-trivet.log`), "utf8");
  }

  /** Lists the free space and the files on each node's disk. */
  describeDisks(): string {
    return this.names
      .map((name) => {
        const path = this.lab.pathOf(name, "/var/lib");
        const { bavail, blocks, bsize } = statfsSync(path);
        const files = readdirSync(path, { recursive: true, encoding: "utf8" }).map((file) => {
          const size = statSync(join(path, file), { throwIfNoEntry: false })?.size ?? 0;
          return `  ${String(size).padStart(10)} ${file}`;
        });
        return `${name}: ${bavail * bsize} of ${blocks * bsize} bytes free\n${files.join("\n")}\n`;
      })
      .join("");
  }

  async down(): Promise<void> {
    for (const link of this.links.values()) link.close();
    await this.lab.down();
  }

  async #add(name: string, address: string, issue: PeerAuthority): Promise<void> {
    const first = this.links.values().next().value;
    const member = { name, address: `${address}:${peerPort}`, apiAddress: "", failureDomain: "" };
    const settings: NodeSettings = {
      name,
      address,
      peerPort,
      clientPort,
      dataDir,
      tls: await issue(name),
      ...(first === undefined ? {} : { grant: await first.control<JoinGrant>("addMember", member) }),
    };
    const file = "/var/lib/drill-settings.json";
    mkdirSync(this.lab.pathOf(name, "/var/lib"), { recursive: true });
    writeFileSync(this.lab.pathOf(name, file), JSON.stringify(settings), { flush: true });
    await this.lab.spawn(name, "trivet", [
      process.execPath,
      "--disable-warning=ExperimentalWarning",
      nodeScript,
      file,
    ]);
    const link = new NodeLink(name, address, clientPort);
    this.links.set(name, link);
    const ready = await waitUntil(
      async () => {
        const status = await link.control<ReplicaStatus>("status").catch(() => undefined);
        return status?.ready === true;
      },
      { timeoutMs: 180_000 },
    );
    if (!ready) throw new Error(`${name} was not ready in time: ${this.log(name).slice(-1000)}`);
  }
}

function summary(result: PromiseSettledResult<ReplicaStatus>): unknown {
  if (result.status === "rejected") return String(result.reason);
  const { ready, memberId, leaderId, term, appliedIndex, writeProblem, members } = result.value;
  const memberStates = members.map(
    ({ name, role, online, lagEntries }) => `${name} ${role} ${online} ${lagEntries}`,
  );
  return { ready, isLeader: memberId === leaderId, term, appliedIndex, writeProblem, members: memberStates };
}
