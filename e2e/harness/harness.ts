/** Helpers for all end-to-end tests: running programs and kubectl, waiting for conditions, and skip reasons. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { execute } from "#lib/host/subprocess.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { serviceAccounts } from "#kube/kinds/resources.ts";
import { Api, waitTimeoutMs } from "./api.ts";

export { waitTimeoutMs };

export const root = new URL("../..", import.meta.url).pathname.replace(/\/$/, "");
/** For tests of the launcher itself, and for commands that get a signal or whose process is examined. */
export const realLauncher = `${root}/trivet`;
/** In the e2e tier, this script runs most commands in one long-lived process on each host. */
export const launcher = process.env["TRIVET_TEST_COMMANDS"]
  ? `${root}/e2e/harness/commands/trivet`
  : realLauncher;
export const isRoot = process.getuid?.() === 0;
/** A value for a test's `skip` option. */
export const skipUnlessRoot = isRoot ? false : needs.root;
export const isSlowTier = process.env["TRIVET_TEST_TIER"] === "slow";
/** `npm run test:slow` runs each test file that mentions this or `isSlowTier`. */
export const skipUnlessSlow = skipUnlessRoot || (!isSlowTier && needs.slow);

export interface Outcome {
  code: number;
  stdout: string;
  stderr: string;
}

/** Runs a program to completion. A non-zero exit code does not throw. */
export async function run(
  command: string,
  args: string[],
  options: { input?: string; timeoutMs?: number; env?: Record<string, string> } = {},
): Promise<Outcome> {
  const { exitCode, failure, stdout, stderr } = await execute(command, args, {
    timeoutMs: 240_000,
    baseEnv: process.env,
    ...options,
  });
  if (failure?.kind === "not-found" || failure?.kind === "start")
    throw new Error(`failed to start ${command}`, { cause: failure.error });
  return {
    code: exitCode ?? -1,
    stdout,
    stderr: failure?.kind === "timeout" ? `${stderr}\n[${failure.error.message}]` : stderr,
  };
}

/** Runs a program that must succeed; returns its standard output. */
export async function must(
  command: string,
  args: string[],
  options: { input?: string; timeoutMs?: number; env?: Record<string, string> } = {},
): Promise<string> {
  const outcome = await run(command, args, options);
  if (outcome.code !== 0)
    throw new Error(
      `${command} ${args.join(" ")} exited with ${outcome.code}\n${outcome.stdout}${outcome.stderr}`,
    );
  return outcome.stdout;
}

/** `until` for real clusters. A check may start a process, so long waits poll less often. */
export function waitFor<T>(
  what: string,
  condition: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  return until(condition, what, { timeoutMs: waitTimeoutMs, intervalMs: { initialMs: 50, maxMs: 700 } });
}

/** Runs kubectl with a fixed kubeconfig. Use `api` unless the test is about kubectl, or needs a stream such as exec. */
export class Kubectl {
  readonly kubeconfig: string;
  readonly api: Api;
  readonly #flags: string[];

  /** `server` overrides the kubeconfig's API server. */
  constructor(kubeconfig: string, server?: string) {
    this.kubeconfig = kubeconfig;
    this.api = new Api(kubeconfig, server);
    this.#flags = server === undefined ? [] : ["--server", server];
  }

  async run(args: string[], input?: string, timeoutMs = 240_000): Promise<Outcome> {
    return run(kubectlPath(), [...this.#flags, ...args], {
      // Go's garbage collection takes a fifth of the CPU time of a short command.
      env: { KUBECONFIG: this.kubeconfig, GOGC: "800" },
      timeoutMs,
      ...(input === undefined ? {} : { input }),
    });
  }

  async ok(args: string[], input?: string, timeoutMs = 240_000): Promise<string> {
    const outcome = await this.run(args, input, timeoutMs);
    if (outcome.code === 0) return outcome.stdout;
    // A timeout does not say what the pods were waiting for, and CI keeps only this message.
    const warnings = args.includes("wait") || args.includes("rollout") ? await this.api.warnings() : [];
    throw new Error(
      `kubectl ${args.join(" ")} exited with ${outcome.code}\n${outcome.stdout}${outcome.stderr}${warnings.join("\n")}`,
    );
  }

  async json<T = Record<string, never>>(args: string[]): Promise<T> {
    return JSON.parse(await this.ok([...args, "-o", "json"])) as T;
  }

  /** Pods are rejected until a controller has created the namespace's default ServiceAccount. */
  async waitForServiceAccount(): Promise<void> {
    await this.api.waitFor(serviceAccounts, "default", "its creation", () => true);
  }

  async apply(...objects: unknown[]): Promise<string> {
    return this.ok(["apply", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items: objects }));
  }
}

/** Returns the first kubectl on PATH. */
export function kubectlPath(): string {
  const found = (process.env["PATH"] ?? "")
    .split(":")
    .map((each) => `${each}/kubectl`)
    .find((each) => existsSync(each));
  if (found === undefined) throw new Error("kubectl is not installed: apt-get install kubernetes-client");
  return found;
}

// Debian's Python packages are visible only to Debian's interpreter, which may not be first on PATH.
export const python = "/usr/bin/python3";
export const hasPythonClient = (): boolean => spawnSync(python, ["-c", "import kubernetes"]).status === 0;

const kubectlVersion = spawnSync("kubectl", ["version", "--client"], { encoding: "utf8" });
export const hasKubectl = kubectlVersion.status === 0;
/** Skips tests of flags and messages that Debian 12's kubectl (1.20) does not have. */
export const skipUnlessCurrentKubectl =
  Number(/v1\.(\d+)/.exec(kubectlVersion.stdout)?.[1]) >= 32 ? false : needs.currentKubectl;
