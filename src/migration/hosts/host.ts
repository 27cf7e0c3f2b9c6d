/** Runs commands as root on a node of either cluster: directly on this machine, and through ssh on others. */
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { shellQuote } from "#lib/base/shell.ts";
import { bootId } from "#lib/host/pid-file.ts";
import { describeExit, execute, startProcess } from "#lib/host/subprocess.ts";
import type { ProcessResult, RunOptions } from "#lib/host/subprocess.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { hostAddresses } from "#ops/service/host-addresses.ts";
import { internalAddressesOf } from "#migration/plan/inventory.ts";

export interface SshOptions {
  sshUser?: string | undefined;
  sshKey?: string | undefined;
  sshConfig?: string | undefined;
}

export interface Host {
  name: string;
  /** Undefined for this machine. */
  ssh?: { options: string[]; address: string };
}

interface Machine {
  addresses: readonly string[];
  bootId: string;
}

export class HostError extends Error {
  override name = "HostError";
}

/** Non-interactive logins and sudo omit the directories into which k3s and snaps are installed. */
const environment = 'env PATH="$PATH:/usr/local/bin:/usr/sbin:/sbin:/snap/bin" LC_ALL=C';
const localScript = `exec ${environment} "$@"`;
const remoteScript = `[ "$(id -u)" = 0 ] || exec sudo -n ${environment} "$@"; ${localScript}`;
const sshFailedExitCode = 255;

/** VMs behind NAT share an address, and containers share a boot ID, so both must match. Clones share a machine ID. */
export function isThisMachine(node: Node, own = ownMachine()): boolean {
  const reported = node.status?.nodeInfo?.bootID;
  return (
    (!reported || reported === own.bootId) &&
    internalAddressesOf(node).some((address) => own.addresses.includes(address))
  );
}

export function hostOf(node: Node, { sshUser, sshKey, sshConfig }: SshOptions, own = ownMachine()): Host {
  const name = node.metadata.name ?? "";
  if (isThisMachine(node, own)) return { name };
  const [address] = internalAddressesOf(node);
  if (address === undefined) throw new HostError(`node ${name} reports no internal IP address`);
  // ssh would log in to this machine instead.
  if (own.addresses.includes(address))
    throw new HostError(
      `node ${name} reports this machine's address ${address}, but another boot ID: give it a unique internal IP, or wait for its kubelet if this machine has just rebooted`,
    );
  const options = [
    ...["BatchMode=yes", "ConnectTimeout=15", "ServerAliveInterval=10"].map((option) => `-o${option}`),
    ...(sshUser === undefined ? [] : ["-l", sshUser]),
    ...(sshKey === undefined ? [] : ["-i", sshKey]),
    ...(sshConfig === undefined ? [] : ["-F", sshConfig]),
  ];
  return { name, ssh: { options: ["-T", ...options], address } };
}

/** Returns the program and arguments that run `argv` on the host. No shell interprets the words of `argv`. */
export function commandOn({ ssh }: Host, argv: readonly string[]): [string, string[]] {
  return ssh === undefined
    ? ["sh", ["-c", localScript, "sh", ...argv]]
    : ["ssh", [...ssh.options, ssh.address, remoteCommandLine(argv)]];
}

export function remoteCommandLine(argv: readonly string[]): string {
  return ["sh", "-c", remoteScript, "sh", ...argv].map(shellQuote).join(" ");
}

/** Rejects only if the host is unreachable. There is no timeout by default, because ssh detects a dead connection. */
export async function executeOn(
  host: Host,
  argv: readonly string[],
  options?: RunOptions,
): Promise<ProcessResult> {
  const result = await execute(...commandOn(host, argv), { timeoutMs: Infinity, ...options });
  if (host.ssh && (result.exitCode === sshFailedExitCode || result.failure?.kind === "not-found"))
    throw new HostError(
      `failed to reach node ${host.name} at ${host.ssh.address} with ssh: ${reasonOf(result)}`,
    );
  return result;
}

export async function runOn(host: Host, argv: readonly string[], options?: RunOptions): Promise<string> {
  const result = await executeOn(host, argv, options);
  if (result.exitCode !== 0)
    throw new HostError(`${argv[0]} failed on node ${host.name}: ${reasonOf(result)}`);
  return result.stdout;
}

/** Yields the command's output, and throws after the last chunk if the command failed. */
export async function* streamFrom(host: Host, argv: readonly string[]): AsyncIterable<Uint8Array> {
  const child = await startProcess(...commandOn(host, argv), { stdio: ["ignore", "pipe", "pipe"] });
  const ended = Promise.all([text(child.stderr), once(child, "close")]);
  try {
    yield* child.stdout;
    const [stderr] = await ended;
    if (child.exitCode !== 0)
      throw new HostError(`${argv[0]} failed on node ${host.name}: ${lastLine(stderr)}`);
  } finally {
    child.kill();
  }
}

export async function findProgram(host: Host, program: string): Promise<string | undefined> {
  return (await runOn(host, ["sh", "-c", 'command -v "$0" || true', program])).trim() || undefined;
}

function ownMachine(): Machine {
  return { addresses: hostAddresses(), bootId: bootId() };
}

function reasonOf(result: ProcessResult): string {
  return lastLine(result.stderr) || describeExit(result);
}

function lastLine(output: string): string {
  return output
    .trim()
    .split("\n")
    .at(-1)!
    .replaceAll(/\p{Cc}/gu, " ");
}
