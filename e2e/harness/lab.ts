/**
 * Drives a lab for end-to-end tests, through the `trivet lab` CLI. A lab is a multi-node cluster on one machine,
 * in which each node runs in its own Linux namespaces.
 */
import { cpSync, existsSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import assert from "node:assert/strict";
import { joinHostPort } from "#lib/base/host-port.ts";
import { openLab } from "#lab/lab.ts";
import type { StatusReport } from "#ops/inspect/status-report.ts";
import type { Api } from "./api.ts";
import { Kubectl, launcher, must, run, waitFor } from "./harness.ts";

export interface LabNode {
  name: string;
  address: string;
  dataDir: string;
  pid: number;
}

const keptLogs = join(tmpdir(), "trivet-lab-logs");

/** Flags of `lab up` that give each node a sparse disk image, so that `kill --power` drops unflushed data. */
export const ownDisks = ["--disk-size", "4096"];

export class TestLab {
  kubectl: Kubectl;
  readonly kubeconfig: string;
  nodes: LabNode[];

  private constructor(kubeconfig: string, nodes: LabNode[]) {
    this.kubeconfig = kubeconfig;
    this.kubectl = new Kubectl(kubeconfig);
    this.nodes = nodes;
  }

  /** Nodes are numbered in this order: control-plane nodes, workers, witnesses (Raft tie-breakers that run no pods). */
  static async up(
    nodes: number,
    workers = 0,
    witnesses = 0,
    serveOptions: string[] = [],
    faults: string[] = [],
  ): Promise<TestLab> {
    await TestLab.down();
    const counts = ["--nodes", String(nodes), "--workers", String(workers), ...faults];
    if (witnesses > 0) counts.push("--witnesses", String(witnesses));
    const output = await must(launcher, ["lab", "up", ...counts, "--format", "json", "--", ...serveOptions], {
      timeoutMs: 300_000,
    });
    const last = JSON.parse(output.trim().split("\n").at(-1) ?? "") as {
      kubeconfig: string;
      nodes: LabNode[];
    };
    assert.equal(last.nodes.length, nodes + workers + witnesses);
    assert.ok(existsSync(last.kubeconfig));
    return new TestLab(last.kubeconfig, last.nodes);
  }

  /** Removes the lab. Its node logs are kept for debugging until the next lab is removed. */
  static async down(): Promise<void> {
    rmSync(keptLogs, { recursive: true, force: true });
    if (existsSync("/var/lib/trivet-lab/logs")) {
      cpSync("/var/lib/trivet-lab/logs", keptLogs, { recursive: true });
      // Print the errors: only a node's log says why it crashed, and CI keeps only this output.
      for (const file of readdirSync(keptLogs)) {
        const lines = readFileSync(join(keptLogs, file), "utf8").split("\n");
        for (const line of lines.filter((each) => each !== "" && !/"level":[1-4]0/.test(each)).slice(-12))
          console.log(`${file}: ${line.slice(0, 500)}`);
      }
    }
    await must(launcher, ["lab", "down"], { timeoutMs: 120_000 });
  }

  get api(): Api {
    return this.kubectl.api;
  }

  endpoints(except: string[] = []): string[] {
    return this.nodes
      .filter((each) => !except.includes(each.name))
      .map((each) => joinHostPort(each.address, 16443));
  }

  node(name: string): LabNode {
    const found = this.nodes.find((each) => each.name === name);
    assert.ok(found !== undefined, `lab node ${name}`);
    return found;
  }

  /** Points `kubectl` at this node's API server, for tests that kill the one in the kubeconfig. */
  useApiServer(name: string): void {
    this.kubectl = new Kubectl(this.kubeconfig, `https://${joinHostPort(this.node(name).address, 16443)}`);
  }

  /** Runs `trivet lab VERB NODE ...`. */
  async do(...args: string[]): Promise<string> {
    return must(launcher, ["lab", ...args], { timeoutMs: 120_000 });
  }

  /** Runs `trivet ARGS` on a node. */
  async exec(node: string, ...args: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
    return run(launcher, ["lab", "exec", node, "--", launcher, ...args], { timeoutMs: 180_000 });
  }

  /** Like `exec`, but on a pseudo-terminal with `input` typed in. All output is on stdout. */
  async execInTerminal(
    node: string,
    input: string,
    ...args: string[]
  ): Promise<{ code: number; stdout: string }> {
    const command = [launcher, "lab", "exec", node, "--", launcher, ...args].join(" ");
    return run("script", ["-qec", command, "/dev/null"], { timeoutMs: 180_000, input });
  }

  /** Tests poll this, so it enters the node without starting `trivet lab exec`, which would add a third to its cost. */
  async status(node: string): Promise<StatusReport> {
    const argv = [launcher, "status", "--format", "json"];
    const { stdout, stderr } = await (await openLab()).run(node, argv, { timeoutMs: 180_000 });
    if (stdout === "") throw new Error(`${node} has no status: ${stderr}`);
    return JSON.parse(stdout) as StatusReport;
  }

  /** Measures `trivet status`. Returns the fastest of three runs, to exclude delays caused by load on the host. */
  async statusMs(node: string): Promise<number> {
    let shortestMs = Infinity;
    for (let time = 0; time < 3; time++) {
      const startedMs = performance.now();
      await this.status(node);
      shortestMs = Math.min(shortestMs, Math.round(performance.now() - startedMs));
    }
    return shortestMs;
  }

  /** Returns the Raft leader's name, as seen from a node that is not among `except`. */
  async leader(except: string[] = []): Promise<string> {
    return waitFor("a leader", async () => {
      for (const { name } of this.nodes.filter((each) => !except.includes(each.name))) {
        const { leader } = (await this.status(name)).highAvailability;
        if (leader !== "" && !except.includes(leader)) return leader;
      }
      return undefined;
    });
  }
}
