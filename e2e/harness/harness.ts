/** Helpers for all end-to-end tests: running programs and kubectl, waiting for conditions, and skip reasons. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { execute } from "#lib/host/subprocess.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";

export const root = new URL("../..", import.meta.url).pathname.replace(/\/$/, "");
export const launcher = `${root}/trivet`;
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

/** Generous enough for any usable host. Speed is measured by benchmarks, not by tests. */
export const waitTimeoutMs = 180_000;

/** `until` for real clusters. A check may start a process, so long waits poll less often. */
export function waitFor<T>(
  what: string,
  condition: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  return until(condition, what, { timeoutMs: waitTimeoutMs, intervalMs: { initialMs: 50, maxMs: 700 } });
}

/** Runs kubectl with a fixed kubeconfig. */
export class Kubectl {
  readonly kubeconfig: string;
  readonly #flags: string[];

  /** `server` overrides the kubeconfig's API server. */
  constructor(kubeconfig: string, server?: string) {
    this.kubeconfig = kubeconfig;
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
    const warnings = args.includes("wait") || args.includes("rollout") ? await this.#latestWarnings() : "";
    throw new Error(
      `kubectl ${args.join(" ")} exited with ${outcome.code}\n${outcome.stdout}${outcome.stderr}${warnings}`,
    );
  }

  async json<T = Record<string, never>>(args: string[]): Promise<T> {
    return JSON.parse(await this.ok([...args, "-o", "json"])) as T;
  }

  /** Pods are rejected until a controller has created the namespace's default ServiceAccount. */
  async waitForServiceAccount(): Promise<void> {
    await waitFor("the default ServiceAccount", () => this.ok(["get", "serviceaccount", "default"]));
  }

  async apply(...objects: unknown[]): Promise<string> {
    return this.ok(["apply", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items: objects }));
  }

  async #latestWarnings(): Promise<string> {
    const flags = ["--field-selector=type=Warning", "--sort-by=.lastTimestamp", "--request-timeout=5s"];
    const { stdout } = await this.run(["get", "events", "--all-namespaces", ...flags], undefined, 10_000);
    return stdout.split("\n").slice(-12).join("\n");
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
