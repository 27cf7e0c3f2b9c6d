/** `trivet up`: everything from nothing to a Ready node. Every step can be repeated. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { isIPv4 } from "node:net";
import { hostname } from "node:os";
import { createCluster, requireNoDatastore } from "#cluster/join.ts";
import type { NewNode } from "#cluster/join.ts";
import { defaultPorts, defaultSettings, readIdentity } from "#cluster/identity.ts";
import type { ClusterSettings, NodePorts } from "#cluster/identity.ts";
import { checkPki } from "#cluster/pki.ts";
import type { CommandContext } from "./context.ts";
import { kubeconfigPath } from "./management-client.ts";
import { whenStartFails } from "./failed-start.ts";
import type { Account } from "./home-files.ts";
import { ownAccount } from "./home-files.ts";
import { stopIdleContainerd } from "./idle-containerd.ts";
import {
  findNode,
  isStarted,
  readRestarts,
  runState,
  startNode,
  stopNode,
  stopTimeoutMs,
} from "./process-control.ts";
import { attempt } from "./progress.ts";
import { giveKubeconfig, kubectlUsers } from "./user-kubeconfig.ts";
import { readStatus, waitReady } from "./status.ts";
import { correctDatastore, datastoreSetting } from "./datastore.ts";
import { notTaken } from "./not-taken.ts";
import type { DatastoreFlags } from "./datastore.ts";
import { etcdSetting, rememberEtcdApi } from "./etcd-api.ts";
import { initialSettings } from "./pod-failover-time.ts";
import { isOnPath } from "./tools/links.ts";
import { parseVoters } from "./voter-count.ts";
import {
  defaultAddress,
  findProgram,
  installPackages,
  missingPackages,
  parseTimeoutMs,
  requireDisk,
  requireLinux,
  requirePort,
  requireRoot,
} from "./system.ts";

/** Flags of `up` and `join` that describe the new node. */
export interface NodeFlags {
  dataDir: string;
  name?: string;
  address?: string;
  failureDomain?: string;
  apiPort?: string;
  peerPort?: string;
  agentPort?: string;
  start: boolean;
  timeout: string;
}

export interface UpFlags extends NodeFlags, DatastoreFlags {
  clusterCidr?: string;
  serviceCidr?: string;
  voters: string;
  podFailover?: string;
  etcdApi?: string | true;
}

export async function upCommand(context: CommandContext, flags: UpFlags): Promise<void> {
  requireLinux();
  requireRoot("up");
  const node = describeNode(flags);
  const settings = clusterSettings(flags);
  const initial = initialSettings(flags.podFailover);
  const found = readIdentity(flags.dataDir);
  if (found !== undefined)
    for (const line of notTaken(found, node, settings, flags)) context.progress.line(`  ${line}`);
  const corrected = found && correctDatastore(flags.dataDir, found, settings);
  const identity = corrected && rememberEtcdApi(flags.dataDir, corrected, flags.etcdApi);
  if (identity !== undefined && findNode(flags.dataDir) !== undefined) {
    const status = await readStatus(flags.dataDir).catch(() => undefined);
    if (status?.ready === true) {
      const restart =
        identity !== found ? `: "trivet restart" makes it serve the etcd API` : ": nothing to do";
      context.progress.line(`node ${status.node} is already up and Ready${restart}`);
      printNextSteps(context, await copyKubeconfig(context, flags.dataDir, kubectlUsers()));
      return;
    }
  }
  if (identity === undefined) requireNoDatastore(flags.dataDir);
  await prepareMachine(context, flags.dataDir);
  if (identity === undefined) {
    await requireFreePorts(node.ports);
    await context.progress.step("keys and identity", async () => {
      await createCluster(node, settings, initial);
      return `created in ${flags.dataDir}`;
    });
  } else if (!isStarted(flags.dataDir)) await requireFreePorts(identity.ports);
  printNextSteps(context, await startForUsers(context, flags));
}

/** The end of `up` and `join`: a Ready node, and what its users need to speak with it. Returns their kubeconfig. */
export async function startForUsers(context: CommandContext, flags: NodeFlags): Promise<string> {
  const kubeconfig = await startAndWait(context, flags, kubectlUsers());
  return kubeconfig;
}

/** Packages and disk: the same for `up` and `join`. */
export async function prepareMachine(context: CommandContext, dataDir: string): Promise<void> {
  requireDisk(dataDir);
  await context.progress.step("containerd, runc, CNI plugins, nftables", async (report) => {
    const missing = missingPackages();
    if (missing.length === 0) return "already installed";
    report(`installing ${missing.join(", ")} with apt-get`);
    await installPackages(missing, report);
    await attempt("switching off containerd.service", report, () => stopIdleContainerd(report));
    return "installed";
  });
}

export function describeNode(flags: NodeFlags): NewNode {
  const name = (flags.name ?? hostname()).toLowerCase();
  if (!/^[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?$/.test(name))
    throw new Error(
      `"${name}" can't be a node's name: lower-case letters, digits, "-" and "." are allowed (choose one with --name)`,
    );
  const address = flags.address ?? defaultAddress();
  if (!isIPv4(address)) throw new Error(`--address takes an IPv4 address of this machine, not "${address}"`);
  parseTimeoutMs(flags.timeout);
  return {
    dataDir: flags.dataDir,
    name,
    address,
    ...(flags.address === undefined ? {} : { addressGiven: true }),
    failureDomain: flags.failureDomain ?? "",
    ports: {
      api: port(flags.apiPort, "--api-port", defaultPorts.api),
      peer: port(flags.peerPort, "--peer-port", defaultPorts.peer),
      agent: port(flags.agentPort, "--agent-port", defaultPorts.agent),
    },
  };
}

export async function requireFreePorts(ports: NodePorts): Promise<void> {
  await requirePort(ports.api, "api");
  await requirePort(ports.peer, "peer");
  await requirePort(ports.agent, "agent");
}

/** Gives the `users` a kubeconfig, and returns the one for the last of them. */
export async function startAndWait(
  context: CommandContext,
  flags: NodeFlags,
  users: readonly Account[] = [ownAccount()],
): Promise<string> {
  if (!flags.start) return kubeconfigPath(flags.dataDir);
  const timeoutMs = parseTimeoutMs(flags.timeout);
  const identity = readIdentity(flags.dataDir);
  // What the node would only write to its log is said here, with its exit code.
  if (identity !== undefined) checkPki(flags.dataDir, identity.role);
  // Whoever has mended the cause need not wait for the pause to end.
  if (runState(flags.dataDir).phase === "restarting") await stopNode(flags.dataDir, stopTimeoutMs);
  const endedBefore = isStarted(flags.dataDir) ? readRestarts(flags.dataDir) : undefined;
  await context.progress.step("compile cache", () => {
    // A node runs without it, too, and says itself what keeps it from running.
    spawnSync(context.launcher, ["--compile"], { stdio: "ignore" });
    return "done";
  });
  await context.progress.step("node", () =>
    startNode(flags.dataDir, context.launcher) === "running"
      ? "already running"
      : "started in the background",
  );
  await context.progress.step("waiting until the node is Ready", async (report) => {
    const stopWatching = new AbortController();
    try {
      await Promise.race([
        waitReady(flags.dataDir, timeoutMs, report, stopWatching.signal),
        whenStartFails(flags.dataDir, endedBefore, stopWatching.signal),
      ]);
    } finally {
      stopWatching.abort();
      if (!isStarted(flags.dataDir)) await context.hooks.standDown(flags.dataDir, report);
    }
    return "Ready";
  });
  return copyKubeconfig(context, flags.dataDir, users);
}

async function copyKubeconfig(
  context: CommandContext,
  dataDir: string,
  users: readonly Account[],
): Promise<string> {
  const original = kubeconfigPath(dataDir);
  let copies: (string | undefined)[] = [];
  if (existsSync(original))
    await context.progress.step("kubeconfig", (report) => {
      copies = users.map((user) => giveKubeconfig(dataDir, user, report));
      const places = copies.filter(Boolean).join(" and ");
      return places === "" ? original : `${original}, copied to ${places}`;
    });
  return copies.at(-1) ?? original;
}

function printNextSteps(context: CommandContext, kubeconfig: string): void {
  const trivet = `${process.env["SUDO_USER"] ? "sudo " : ""}${isOnPath(context.launcher) ? "trivet" : context.launcher}`;
  const kubectl = findProgram("kubectl") === undefined ? `${trivet} kubectl` : "kubectl";
  context.print(
    [
      "",
      "Trivet is up. What to type next:",
      ...(kubeconfig.endsWith("/.kube/config") ? [] : [`  export KUBECONFIG=${kubeconfig}`]),
      `  ${kubectl} get nodes -o wide`,
      `  ${trivet} demo          a small web application that needs no registry`,
      `  ${trivet} add-node      invite another machine; from three on the cluster is highly available`,
      `  ${trivet} status`,
    ].join("\n"),
  );
}

function clusterSettings(flags: UpFlags): ClusterSettings {
  return {
    ...defaultSettings,
    clusterCidr: block(flags.clusterCidr, "--cluster-cidr", defaultSettings.clusterCidr),
    serviceCidr: block(flags.serviceCidr, "--service-cidr", defaultSettings.serviceCidr),
    voters: parseVoters(flags.voters),
    ...etcdSetting(flags.etcdApi),
    ...datastoreSetting(flags),
  };
}

function block(text: string | undefined, flag: string, fallback: string): string {
  if (text === undefined) return fallback;
  if (!/^(\d{1,3}\.){3}\d{1,3}\/([89]|1\d|2[0-4])$/.test(text))
    throw new Error(`${flag} takes an IPv4 block such as ${fallback}, not "${text}"`);
  return text;
}

function port(text: string | undefined, flag: string, fallback: number): number {
  if (text === undefined) return fallback;
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1 || value > 65535)
    throw new Error(`${flag} takes a port number from 1 to 65535, not "${text}"`);
  return value;
}
