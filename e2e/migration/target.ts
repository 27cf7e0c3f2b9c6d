/** Runs Trivet and `trivet migrate` on a host of a source cluster's lab, and kills the migration at chosen moments. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { exitCodes } from "#lib/base/errors.ts";
import { defaultDataDir, kubeconfigPath } from "#lib/host/paths.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { withConnection } from "#ops/admin-client/node-access.ts";
import { readState } from "#migration/run/state.ts";
import type { MigrationState, Phase } from "#migration/run/state.ts";
import type { CommandResult } from "#lab/host.ts";
import { preinstallNginx } from "../../scripts/test-programs/ingress.ts";
import { Kubectl, launcher, realLauncher, waitFor, waitTimeoutMs } from "../harness/harness.ts";
import type { SourceCluster } from "./source/cluster.ts";
import { runningContainers } from "./source/observers.ts";

export type WorkingPhase = Exclude<Phase, "done">;

export class Target {
  readonly host: string;
  readonly address: string;
  readonly kubectl: Kubectl;
  /** The data directory, as the test sees it. */
  readonly dataDir: string;
  readonly #source: SourceCluster;
  readonly #command: string[];

  private constructor(source: SourceCluster, host: string, flags: string[]) {
    this.#source = source;
    this.#command = ["migrate", ...flags];
    this.host = host;
    this.address = source.lab.host(host).address;
    this.dataDir = source.lab.pathOf(host, defaultDataDir);
    this.kubectl = new Kubectl(kubeconfigPath(this.dataDir), `https://${this.address}:16443`);
    preinstallNginx(join(this.dataDir, "ingress"));
  }

  static onSameMachine(source: SourceCluster): Target {
    return new Target(source, "n1", ["--from", source.distribution.name]);
  }

  static async onNewMachine(source: SourceCluster): Promise<Target> {
    const target = new Target(source, await source.addHost(), [
      "--from",
      source.kubeconfig,
      "--ssh-config",
      source.sshConfig,
    ]);
    await target.trivet("up", "--pod-failover=off", "--localhost-node-ports");
    return target;
  }

  get state(): MigrationState | undefined {
    return readState(this.dataDir);
  }

  async addWorker(): Promise<string> {
    const host = await this.#source.addHost();
    preinstallNginx(this.#source.lab.pathOf(host, join(defaultDataDir, "ingress")));
    const token = await this.trivet("add-node", "--worker", "--format=short");
    await this.#source.mustRun(host, [launcher, "join", token.trim(), "--worker"]);
    return host;
  }

  async trivet(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.#source.run(this.host, [launcher, ...args]);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  }

  migrate(...flags: string[]): Promise<string> {
    return this.trivet(...this.#command, ...flags);
  }

  async assertRefuses(flags: string[], message: RegExp, exitCode = 1): Promise<CommandResult> {
    const result = await this.#source.run(this.host, [launcher, ...this.#command, ...flags]);
    assert.match(result.stderr, message);
    assert.equal(result.code, exitCode, result.stderr);
    return result;
  }

  /** Continues the migration, which must end with differences, and returns them. */
  async differences(): Promise<string[]> {
    const { stdout } = await this.assertRefuses(
      ["--yes"],
      /--accept-differences[^]*--abort/,
      exitCodes.migrationDiffers,
    );
    assert.doesNotMatch(stdout, /is complete/);
    return stdout.match(/(?<=^ {2})\S.*: .* -> .*/gm) ?? [];
  }

  async start(...flags: string[]): Promise<{ pid: number; isRunning(): boolean; output(): string }> {
    const { lab, env } = this.#source;
    const name = `migrate-${randomUUID()}`;
    const pid = await lab.spawn(this.host, name, [realLauncher, ...this.#command, ...flags], {
      env,
      once: true,
    });
    return {
      pid,
      isRunning: () => existsSync(`/proc/${pid}`),
      output: () => readFileSync(join(lab.dir, "logs", `${this.host}-${name}.log`), "utf8"),
    };
  }

  /** Starts or continues the migration, and kills it once the phase has had an effect. */
  async killIn(phase: WorkingPhase): Promise<void> {
    const count = (workload: "postgres" | "web" | "webhook") => runningContainers()[workload].length;
    const isCopying = () =>
      this.state!.volumes.some(({ id = "" }) => existsSync(join(this.dataDir, "storage", id, "mount")));
    const hasHadEffect = {
      copy: isCopying,
      stop: () => count("postgres") === 0 || count("web") === 0,
      sync: isCopying,
      release: () => true,
      start: () => existsSync(join(this.dataDir, "node.json")),
      write: () => this.#hasSecret("shop", "webhook"),
      compare: () => count("postgres") + count("web") + count("webhook") > 0,
    }[phase];
    await this.killWhen(["--yes"], () => this.state?.phase === phase && hasHadEffect());
    assert.equal(this.state?.phase, phase);
  }

  async killWhen(flags: string[], condition: () => boolean | Promise<boolean>): Promise<void> {
    const run = await this.start(...flags);
    await until(async () => !run.isRunning() || (await condition()), "the moment to kill", {
      timeoutMs: 2 * waitTimeoutMs,
      intervalMs: 40,
    });
    assert.ok(run.isRunning(), `the command ended too early:\n${run.output()}`);
    process.kill(run.pid, "SIGKILL");
    await waitFor("the command has exited", () => !run.isRunning());
  }

  /** kubectl would take too long to start. */
  async #hasSecret(namespace: string, name: string): Promise<boolean> {
    const { transport } = readKubeconfig(this.kubectl.kubeconfig);
    await withConnection({ ...transport, endpoints: [`${this.address}:16443`] }, (client) =>
      client.get({ group: "", version: "v1", plural: "secrets" }, namespace, name),
    );
    return true;
  }

  async assertNotOnDisk(secret: string): Promise<void> {
    const patterns = [secret, btoa(secret)].flatMap((each) => ["-e", each]);
    const { code, stdout } = await this.#source.run(this.host, [
      "grep",
      "-rlF",
      ...patterns,
      join(defaultDataDir, "migration"),
    ]);
    assert.equal(code, 1, stdout);
  }
}
