/**
 * Creates and removes a cluster in the lab, a set of simulated hosts on one machine. Nodes join with the same commands
 * that separate machines use.
 */
import { access, readFile } from "node:fs/promises";
import { waitUntil } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { withDataDirectory } from "#ops/reset/data-directory.ts";
import { nodeStatusSchema } from "#ops/status/node-status.ts";

import { installContexts } from "./contexts.ts";
import { createLab, nodeService, openLab } from "./lab.ts";
import type { HostStatus, Lab } from "./lab.ts";
import type { LabOptions } from "./layout.ts";
import { defaultLabDir, labCommand } from "./names.ts";
import { loadState } from "./state.ts";
import type { HostState } from "./state.ts";

/** The command lines that run a node. Paths are as seen inside the host. */
export interface NodeProgram {
  dataDir: string;
  /** Runs in the foreground until it gets SIGTERM. */
  serve(host: Readonly<HostState>): string[];
  /** Prints the join string (HOST:PORT/TOKEN/FINGERPRINT) as its last line. */
  addNode(host: Pick<HostState, "role">): string[];
  /** Prepares the host's data directory so that `serve` joins the cluster, and then exits. */
  join(host: Readonly<HostState>, joinString: string): string[];
  /** Succeeds when the node is Ready. If absent, the lab waits only for the kubeconfig. */
  waitReady?(host: Readonly<HostState>, timeoutSeconds: number): string[];
  /** Prints a `NodeStatus` as JSON. If absent, the lab does not wait for high availability. */
  status?: string[];
  env?: Record<string, string>;
}

const dataDir = "/var/lib/trivet";

/** Returns the `trivet` command lines. Only the first node gets `firstServeOptions`; joining nodes inherit them. */
export function trivetProgram(
  trivet: readonly string[],
  firstServeOptions: readonly string[] = [],
): NodeProgram {
  const common = ["--data-dir", dataDir];
  return {
    dataDir,
    serve: ({ name, address, index }) => [
      ...trivet,
      "serve",
      ...common,
      "--name",
      name,
      "--address",
      address,
      ...(index === 1 ? firstServeOptions : []),
    ],
    addNode: ({ role }) => [...trivet, "add-node", ...common, ...roleFlag(role), "--format", "short"],
    join: ({ name, address, role }, joinString) => {
      const self = ["--name", name, "--address", address, ...roleFlag(role)];
      return [...trivet, "join", joinString, ...common, ...self, "--no-start"];
    },
    waitReady: (_host, timeoutSeconds) => {
      const waitFlags = ["--wait-ready", "--timeout", String(timeoutSeconds)];
      return [...trivet, "status", ...common, ...waitFlags];
    },
    status: [...trivet, "status", ...common, "--format", "json"],
  };
}

function roleFlag(role: HostState["role"]): string[] {
  return role === "control-plane" ? [] : [`--${role}`];
}

export interface LabUpOptions extends LabOptions {
  program: NodeProgram;
  progress?: (message: string) => void;
  /** The timeout for each node. Defaults to 120. */
  timeoutSeconds?: number;
}

export interface LabSummary {
  /** The path of the first node's kubeconfig, as seen from outside the lab. */
  kubeconfig: string;
  /** The lab's context in the calling user's ~/.kube/config. */
  context?: string;
  /** `dataDir` and `pid` are as seen from outside the lab. */
  nodes: { name: string; address: string; dataDir: string; pid: number }[];
}

/** Creates a lab and starts a cluster in it. Removes the lab again on failure. */
export async function labUp(options: LabUpOptions): Promise<LabSummary> {
  const { program, progress = () => {}, timeoutSeconds = 120 } = options;
  const count = options.nodes + (options.workers ?? 0) + (options.witnesses ?? 0);
  progress(`creating ${count} ${count === 1 ? "host" : "hosts"}`);
  const lab = await createLab(options);
  try {
    const [first, ...others] = lab.hosts as [HostState, ...HostState[]];
    progress(`${first.name}: starting`);
    await startNode(lab, program, first, timeoutSeconds);
    for (const host of others) {
      progress(`${host.name}: joining`);
      const joinString = await createJoinString(lab, program, first.name, host.role, timeoutSeconds);
      await joinNode(lab, program, host, joinString, timeoutSeconds);
    }
    await waitForHighAvailability(lab, program, first.name, timeoutSeconds);
    progress("all nodes are up");
    const summary = labSummary(lab, program);
    const context = await installContexts(lab.dir, summary.kubeconfig, progress);
    return { ...summary, ...(context && { context }) };
  } catch (error) {
    const log = await tailLogs(lab);
    await lab.down();
    throw new Error(`${errorMessage(error)}${log}`, { cause: error });
  }
}

/**
 * Adds a host to the lab, and joins it to the cluster through a running control-plane node. If the join fails,
 * the host is kept for inspection.
 */
export async function labAddNode(
  lab: Lab,
  role: HostState["role"],
  options: Omit<LabUpOptions, keyof LabOptions>,
): Promise<Readonly<HostState>> {
  const { program, progress = () => {}, timeoutSeconds = 120 } = options;
  const hosts = lab.status();
  const [member] = hosts
    .filter((each) => each.role === "control-plane" && each.state === "running")
    .toSorted((one, other) => one.cutOffFrom.length - other.cutOffFrom.length);
  if (member === undefined)
    throw new Error(`no control-plane node is running; start one with \`${labCommand(lab.dir, "start")}\``);
  progress(`${member.name}: creating a join token`);
  const joinString = await createJoinString(lab, program, member.name, role, timeoutSeconds);
  const host = await lab.addHost(role);
  progress(`${host.name}: joining`);
  const joining = await withReleaseOf(lab, program, member.name, host.name);
  await joinNode(lab, joining, host, joinString, timeoutSeconds);
  if (hosts.every(({ state, cutOffFrom }) => state === "running" && cutOffFrom.length === 0))
    await waitForHighAvailability(lab, program, member.name, timeoutSeconds);
  return host;
}

/** Returns the output of `--format json`. */
export function labSummary(lab: Lab, program: Pick<NodeProgram, "dataDir">): LabSummary {
  const first = lab.hosts[0]!;
  return {
    kubeconfig: lab.pathOf(first.name, `${program.dataDir}/kubeconfig`),
    nodes: lab.hosts.map(({ name, address, services }) => ({
      name,
      address,
      dataDir: lab.pathOf(name, program.dataDir),
      pid: services[nodeService]?.process?.pid ?? 0,
    })),
  };
}

interface LabLocation {
  dir?: string;
}

export async function labStatus({ dir = defaultLabDir }: LabLocation = {}): Promise<HostStatus[]> {
  return (await openLab(dir)).status();
}

/** Removes the lab, even after a crash. Returns false if there is none. */
export async function labDown(
  { dir = defaultLabDir }: LabLocation = {},
  warn?: (message: string) => void,
): Promise<boolean> {
  const exists = (await loadState(dir)) !== undefined;
  if (exists) await (await openLab(dir)).down(warn);
  return exists;
}

/**
 * A node must join with the cluster's version. After an upgrade that is not the installed one, so the new host gets a
 * copy of the member's release. The launcher forwards every command to that release, except `join`.
 */
async function withReleaseOf(
  lab: Lab,
  program: NodeProgram,
  member: string,
  host: string,
): Promise<NodeProgram> {
  const [from, to] = [lab.pathOf(member, program.dataDir), lab.pathOf(host, program.dataDir)];
  const isCopied = await withDataDirectory(to, () =>
    new ReleaseStore(to).copyCurrentOf(new ReleaseStore(from)),
  );
  if (!isCopied) return program;
  const copy = trivetProgram([`${program.dataDir}/release/trivet`]);
  return { ...program, join: (...args) => copy.join(...args) };
}

async function createJoinString(
  lab: Lab,
  program: NodeProgram,
  member: string,
  role: HostState["role"],
  timeoutSeconds: number,
): Promise<string> {
  const output = await lab.mustRun(
    member,
    program.addNode({ role }),
    programOptions(program, timeoutSeconds),
  );
  return output.trim().split("\n").at(-1)!;
}

async function joinNode(
  lab: Lab,
  program: NodeProgram,
  host: HostState,
  joinString: string,
  timeoutSeconds: number,
): Promise<void> {
  await lab.mustRun(host.name, program.join(host, joinString), programOptions(program, timeoutSeconds));
  await startNode(lab, program, host, timeoutSeconds);
}

async function startNode(
  lab: Lab,
  program: NodeProgram,
  host: HostState,
  timeoutSeconds: number,
): Promise<void> {
  await lab.spawn(host.name, nodeService, program.serve(host), { env: program.env ?? {} });
  await waitForNode(lab, program, host, timeoutSeconds);
}

/** Waits until a node that has been started is Ready. */
export async function waitForNode(
  lab: Lab,
  program: NodeProgram,
  host: Readonly<HostState>,
  timeoutSeconds: number,
): Promise<void> {
  const kubeconfig = lab.pathOf(host.name, `${program.dataDir}/kubeconfig`);
  const running = () => lab.status().some(({ name, state }) => name === host.name && state === "running");
  const started = await waitUntil(
    async () => {
      if (!running()) return true;
      return (
        host.role !== "control-plane" ||
        access(kubeconfig).then(
          () => true,
          () => false,
        )
      );
    },
    { timeoutMs: timeoutSeconds * 1000 },
  );
  if (!running()) throw new Error(`the node process of ${host.name} exited`);
  if (!started) throw new Error(`${host.name} did not start within ${timeoutSeconds} s`);
  if (program.waitReady !== undefined) {
    await lab.mustRun(
      host.name,
      program.waitReady(host, timeoutSeconds),
      programOptions(program, timeoutSeconds + 10),
    );
  }
}

/** Waits until the cluster can survive a node failure, because users typically kill a node next. */
async function waitForHighAvailability(
  lab: Lab,
  program: NodeProgram,
  member: string,
  timeoutSeconds: number,
): Promise<void> {
  const { status } = program;
  const count = (hostRole: HostState["role"]) => lab.hosts.filter(({ role }) => role === hostRole).length;
  if (status === undefined || count("control-plane") + Math.min(count("witness"), 1) < 3) return;
  const isHighlyAvailable = async () => {
    const { stdout } = await lab.run(member, status, programOptions(program, timeoutSeconds));
    if (stdout === "") return false;
    const { enabled, external } = parseJson(nodeStatusSchema, stdout, "the node's status").highAvailability;
    return enabled || external !== undefined;
  };
  if (!(await waitUntil(isHighlyAvailable, { timeoutMs: timeoutSeconds * 1000 })))
    throw new Error(`the datastore was not highly available after ${timeoutSeconds} s`);
}

function programOptions(program: NodeProgram, timeoutSeconds: number) {
  return { timeoutMs: timeoutSeconds * 1000, ...(program.env === undefined ? {} : { env: program.env }) };
}

/** Returns the tail of each node's log for the error message, because the logs are deleted with the lab. */
async function tailLogs(lab: Lab): Promise<string> {
  let text = "";
  for (const { name, services } of lab.hosts) {
    const file = services[nodeService]?.logFile;
    const log = file === undefined ? "" : await readFile(file, "utf8").catch(() => "");
    const lines = log.trim().split("\n").slice(-10).join("\n");
    if (lines !== "") text += `\n--- last log lines of ${name}:\n${lines}`;
  }
  return text;
}
