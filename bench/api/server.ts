/**
 * Runs the server under test: `trivet serve --components api` in a child process with the launcher's flags, on its own
 * replica in a new directory.
 */
import { fork, spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { credentialsOf } from "../../scripts/kubeconfig.ts";
import type { Credentials } from "../../scripts/kubeconfig.ts";
import { waitForReadyz } from "../../scripts/serving.ts";
import { cpuMsOf } from "../datastore/process-time.ts";
import { Connections } from "./connections.ts";
import type { Request } from "./connections.ts";
import { configMaps } from "./load.ts";
import type { Probe } from "./probe.ts";

const ownLauncher = new URL("../../trivet", import.meta.url).pathname;
const probeUrl = new URL("./probe.ts", import.meta.url).href;
const entryPoint = new URL("../../src/main/trivet.ts", import.meta.url).pathname;

export class ApiProcess {
  readonly directory = mkdtempSync(join(tmpdir(), "trivet-bench-api-"));
  readonly #isProbed: boolean;
  readonly #launcher: string;
  #child: ChildProcess | undefined;

  /** `isProbed` enables `probe()`, at the cost of waking each server thread a thousand times per second. */
  constructor({ isProbed = false, launcher = ownLauncher } = {}) {
    this.#isProbed = isProbed;
    this.#launcher = launcher;
  }

  /** Resolves with the milliseconds from process start to the first successful /readyz response. */
  async start(): Promise<number> {
    const port = await freePort();
    const startedMs = performance.now();
    const args = ["serve", "--components", "api", "--data-dir", this.directory, "--port", String(port)];
    // The launcher would close the probe's IPC channel. This process already runs with its flags.
    const child = this.#isProbed
      ? fork(entryPoint, args, {
          execArgv: [...process.execArgv, `--import=${probeUrl}`],
          stdio: ["ignore", "ignore", "inherit", "ipc"],
        })
      : spawn(this.#launcher, args, { stdio: ["ignore", "ignore", "inherit"] });
    this.#child = child;
    await waitForReadyz(`https://127.0.0.1:${port}`, () => child.exitCode !== null);
    return performance.now() - startedMs;
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get credentials(): Credentials {
    return credentialsOf(join(this.directory, "kubeconfig"));
  }

  /** Turns cluster settings off. */
  async disableSettings(...keys: string[]): Promise<void> {
    const data = Object.fromEntries(keys.map((key) => [key, "off"]));
    const body = JSON.stringify({ metadata: { name: settingsName }, data });
    await this.call({ method: "POST", path: configMaps(settingsNamespace), body });
  }

  async call(request: Request): Promise<void> {
    const connections = new Connections(this.credentials, 1);
    await connections.call(request).finally(() => connections.close());
  }

  /** The reported delays cover the time since the previous probe. */
  probe(): Promise<Probe> {
    return new Promise((resolve) => {
      this.#child?.once("message", (response) => resolve(response as Probe));
      this.#child?.send("probe");
    });
  }

  async stop(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child === undefined || child.exitCode !== null) return;
    const exited = new Promise((resolve) => child.once("exit", resolve));
    child.kill("SIGTERM");
    await exited;
  }

  /** Kills the server and deletes its data. Also called after a failed benchmark, so that no server is left running. */
  remove(): void {
    this.#child?.kill("SIGKILL");
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Starts `ready-answers.ts` with the certificates of `server`. The child exits with this process, or when killed. */
export async function startCannedServer(
  server: ApiProcess,
  objects: number,
): Promise<{ credentials: Credentials; child: ChildProcess }> {
  const port = String(await freePort());
  const file = new URL("./ready-answers.ts", import.meta.url);
  const child = fork(file, [server.directory, port, String(objects)]);
  await once(child, "message");
  return { credentials: { ...server.credentials, url: `https://127.0.0.1:${port}` }, child };
}

/** Returns the total CPU time of the processes, with a resolution of 10 ms. */
export function totalCpuMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0);
}
