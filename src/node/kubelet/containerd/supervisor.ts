/**
 * Supervises the node's dedicated containerd. Writes its configuration and starts it in a separate session, so that
 * containers outlive this process. Adopts a running containerd, and restarts it if it dies or its settings are
 * outdated.
 */
import { closeSync, existsSync, openSync } from "node:fs";
import { chmod, copyFile, link, mkdir, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { errorMessage, FatalError, ignoreErrorCodes } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { grpcCodeOf } from "#lib/grpc/errors.ts";
import { isDiskFull } from "#lib/host/disk-space.ts";
import { readTail } from "#lib/host/file-tail.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { recordChoice } from "./choice.ts";
import type { ContainerdChoice } from "./choice.ts";
import { dropInErrorsPath, startWithValidDropIns } from "./drop-ins.ts";
import type { DropIn } from "./drop-ins.ts";
import type { ContainerdSettings, ContainerdSetup } from "./config.ts";
import { containerdSetup, nriPlugin } from "./config.ts";
import { findDaemon, findShims, isAlive, isListening, stopDaemon } from "./processes.ts";
import { removePartialCopies } from "./snapshotter.ts";
import { OrphanSweeper } from "./sweeper.ts";
import { awaitRuntime } from "../cri/await-runtime.ts";
import { RuntimeClient } from "../cri/runtime-client.ts";
import { visibleMountsBelow } from "#lib/host/host-mounts.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { withHugePages } from "#lib/host/transparent-huge-pages.ts";
import { startProcess } from "#lib/host/subprocess.ts";

export interface ContainerdOptions extends ContainerdSettings {
  /** Holds the sandboxes' /dev/shm mounts, from the next start without pods on. Default: below DIR/state. */
  sandboxStateDir?: string;
  /** The NRI socket that containerd takes by default. It gets a private one if another runtime listens there. */
  nriSocket?: string;
  logger: Logger;
  clock?: Clock;
}

export interface Containerd {
  readonly socket: string;
  readonly pid: number;
  /** True if containerd was already running when the supervisor started. */
  readonly adopted: boolean;
  /** Restarts containerd if its setup has changed, for example because a runtime was installed. */
  restartIfOutdated(): Promise<void>;
  /** Runs `step`, and retries it for up to a minute if containerd dies while it runs. */
  withRestarts(step: () => Promise<void>): Promise<void>;
  /** Stops supervising. containerd and all containers keep running. */
  close(): Promise<void>;
  /** Stops containerd. Containers keep running under their shims. */
  stop(): Promise<void>;
}

/** Resolves when containerd responds to CRI calls, which is some time after it starts listening. */
export async function startContainerd(options: ContainerdOptions): Promise<Containerd> {
  const supervisor = new Supervisor(options);
  try {
    await supervisor.start();
  } catch (error) {
    await supervisor.close();
    throw error;
  }
  return supervisor;
}

const startTimeoutMs = 60_000;
const restartBackoff = { initialMs: 500, maxMs: 32_000 };

class Supervisor implements Containerd {
  readonly socket: string;
  pid = 0;
  adopted = false;
  #options: ContainerdOptions;
  #clock: Clock;
  readonly #runtime: RuntimeClient;
  readonly #sweeper: OrphanSweeper;
  #unsubscribe: (() => void) | undefined;
  #timer: Timer | undefined;
  #closed = false;
  #failures = 0;
  #isLaunching = false;
  #restarting: Promise<void> | undefined;

  constructor(options: ContainerdOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.socket = options.socket ?? join(options.dir, "containerd.sock");
    this.#runtime = new RuntimeClient(this.socket);
    this.#sweeper = new OrphanSweeper({
      dir: options.dir,
      socket: this.socket,
      sharedNetnsDir: options.sharesNetworkNamespaces ? "/run/netns" : undefined,
      runtime: this.#runtime,
      clock: this.#clock,
      logger: options.logger,
    });
  }

  async start(): Promise<void> {
    const { dir, sandboxStateDir } = this.#options;
    await mkdir(dir, { recursive: true, mode: 0o711 });
    if (sandboxStateDir !== undefined) {
      await mkdir(sandboxStateDir, { recursive: true, mode: 0o711 });
      // Every user can write to a pod's /dev/shm.
      await chmod(sandboxStateDir, 0o700);
    }
    await mkdir(dirname(this.socket), { recursive: true });
    this.#sweeper.recordRestart();
    const running = findDaemon(dir);
    const isUsable = running !== undefined && (await this.#isUpToDate()) && (await isListening(this.socket));
    if (isUsable && !(await this.#lacksCri())) {
      this.pid = running;
      this.adopted = true;
    } else await this.#launch();
    this.#watch();
    await this.#waitUntilReady();
  }

  async withRestarts(step: () => Promise<void>): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + startTimeoutMs;
    for (;;) {
      await this.#waitUntilReady();
      const { pid } = this;
      try {
        return await step();
      } catch (error) {
        if (isAlive(pid) || this.#closed || this.#clock.monotonicMs() > deadlineMs) throw error;
      }
    }
  }

  restartIfOutdated(): Promise<void> {
    // Stopping is enough: `#watch` detects the exit and starts containerd again.
    this.#restarting ??= this.#isUpToDate()
      .then((isUpToDate) =>
        isUpToDate || this.#closed || this.#isLaunching ? undefined : stopDaemon(this.#options.dir),
      )
      .finally(() => (this.#restarting = undefined));
    return this.#restarting;
  }

  close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    this.#unsubscribe?.();
    this.#sweeper.close();
    this.#runtime.close();
    return Promise.resolve();
  }

  async stop(): Promise<void> {
    await this.close();
    await stopDaemon(this.#options.dir);
    await rm(join(this.#options.dir, "containerd.pid"), { force: true });
  }

  #waitUntilReady(): Promise<void> {
    return awaitRuntime(() => this.#runtime.conditions(), this.#clock, this.#options.logger);
  }

  /** containerd keeps running if its CRI plugin fails to load, as it does on a full disk, and never loads it again. */
  #lacksCri(): Promise<boolean> {
    return this.#runtime.conditions().then(
      () => false,
      (error: unknown) => grpcCodeOf(error) === "Unimplemented",
    );
  }

  async #isUpToDate(): Promise<boolean> {
    const { dir, logger } = this.#options;
    const { choice, digest } = await containerdSetup(this.#options, this.socket);
    if (digest === (await readFile(join(dir, "started-with"), "utf8").catch(ignoreErrorCodes("ENOENT")))) {
      if (choice) await this.#record(choice);
      return true;
    }
    logger.info("restarting containerd with new settings; containers keep running");
    return false;
  }

  async #record(choice: ContainerdChoice): Promise<void> {
    const { dir, logger, environmentFile } = this.#options;
    await recordChoice(dir, choice);
    if (choice.newerOnHost !== undefined)
      logger.warn(
        `the host has a newer containerd: to use it, set TRIVET_CONTAINERD=host in ${environmentFile} and reboot`,
        { inUse: choice.version, onHost: choice.newerOnHost },
      );
  }

  /**
   * containerd expects its state directory to vanish with the processes and mounts it describes, as /run does at a
   * reboot.
   */
  async #dropStaleState(): Promise<void> {
    const state = join(this.#options.dir, "state");
    if (!existsSync(state) || findShims(this.socket).length > 0 || visibleMountsBelow(state).length > 0)
      return;
    for (const name of await readdir(state)) await rm(join(state, name), { recursive: true, force: true });
  }

  /** A link leaves containerd's configuration unchanged, so a release without this option finds the same sandboxes. */
  async #linkSandboxState(): Promise<void> {
    const { dir, sandboxStateDir } = this.#options;
    if (sandboxStateDir === undefined) return;
    const parent = join(dir, "state", "io.containerd.grpc.v1.cri");
    await mkdir(parent, { recursive: true, mode: 0o711 });
    const linkPath = join(parent, "sandboxes");
    // After the data directory has moved, the link leads to the directory of its former path.
    if (!existsSync(linkPath)) await rm(linkPath, { force: true });
    await symlink(sandboxStateDir, linkPath).catch(ignoreErrorCodes("EEXIST"));
  }

  async #launch(): Promise<void> {
    const { dir, logger } = this.#options;
    const setup = await containerdSetup(this.#options, this.socket);
    this.#isLaunching = true;
    try {
      const errors = await startWithValidDropIns(setup.dropIns, (dropIns) => this.#spawn(setup, dropIns));
      if (errors.length === 0) return await rm(dropInErrorsPath(dir), { force: true });
      for (const error of errors) logger.error("ignoring an invalid containerd drop-in file", { error });
      await writeFile(dropInErrorsPath(dir), errors.join("\n"), { mode: 0o600 });
      // A full disk may be the real cause, so the next start tests the files again.
      if (!isDiskFull(dir)) await writeFile(join(dir, "started-with"), setup.digest);
    } finally {
      this.#isLaunching = false;
    }
  }

  async #spawn(setup: ContainerdSetup, dropIns: readonly DropIn[]): Promise<void> {
    const { dir, wrapper, logger, nriSocket } = this.#options;
    const { program, choice, scripts, environment } = setup;
    // A containerd that only tests some of the drop-ins must not be adopted.
    const digest = dropIns.length === setup.dropIns.length ? setup.digest : "";
    await writeConfig(dir, setup.config, dropIns);
    await stopDaemon(dir);
    // containerd would delete the socket and listen there itself. Any listener that remains is another runtime's.
    if (nriSocket !== undefined && (await isListening(nriSocket))) {
      const socket = `${this.socket}.nri`;
      logger.warn(`another container runtime listens on ${nriSocket}; this node's NRI socket is ${socket}`);
      const text = `[plugins."${nriPlugin}"]\nsocket_path = ${JSON.stringify(socket)}`;
      await writeConfig(dir, setup.config, [{ path: "", text }, ...dropIns]);
    }
    await this.#dropStaleState();
    await this.#linkSandboxState();
    await removePartialCopies(dir);
    if (choice) await this.#record(choice);
    for (const [path, text] of Object.entries(scripts)) {
      await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      await writeFile(path, text, { mode: 0o700 });
    }
    await Promise.all(setup.companions.map(placeCompanion));
    await writeFile(join(dir, "started-with"), digest, { mode: 0o600 });
    const log = openSync(join(dir, "containerd.log"), "a");
    const [command, ...args] = [...(wrapper?.() ?? []), program, "--config", join(dir, "config.toml")];
    // Pods descend from containerd, and must get the host's setting.
    const child = await withHugePages(() =>
      startProcess(command, args, {
        env: environment,
        detached: true,
        stdio: ["ignore", log, log],
        cwd: "/",
      }),
    )
      .finally(() => closeSync(log))
      .catch((cause: unknown) => {
        throw new FatalError("unsupported", `failed to start containerd: ${errorMessage(cause)}`, { cause });
      });
    child.unref();
    this.pid = child.pid!;
    this.adopted = false;
    await writeFile(join(dir, "containerd.pid"), String(this.pid));
    const hasExited = () => (child.exitCode ?? child.signalCode) !== null;
    const state = async () => ((await isListening(this.socket)) ? "listening" : hasExited() && "exited");
    const outcome = await waitUntil(state, { clock: this.#clock, timeoutMs: startTimeoutMs, intervalMs: 25 });
    if (outcome === "listening" && (await this.#lacksCri())) {
      await stopDaemon(dir);
      const reason = `its CRI plugin did not load; see ${join(dir, "containerd.log")}`;
      throw new FatalError("unsupported", `failed to start containerd: ${reason}`);
    }
    // SIGKILL comes from outside, so it is no reason to give up: the supervisor starts containerd again.
    if (outcome === "listening" || child.signalCode === "SIGKILL") return;
    const reason = lastLogLine(join(dir, "containerd.log"));
    throw new FatalError("unsupported", `failed to start containerd: ${reason}`);
  }

  /** containerd is considered alive while its event stream is open. */
  #watch(): void {
    if (this.#closed) return;
    this.#sweeper.sweepSoon();
    this.#unsubscribe = this.#runtime.watchRemovals(
      () => this.#sweeper.sweepSoon(),
      () => this.#checkLater(),
    );
  }

  #checkLater(): void {
    this.#timer = this.#clock.setTimer(backoffMs(restartBackoff, this.#failures), () => void this.#check());
  }

  async #check(): Promise<void> {
    try {
      if (!isAlive(this.pid)) {
        this.#options.logger.warn("containerd exited; restarting it", { pid: this.pid });
        this.#sweeper.recordRestart();
        await this.#launch();
      }
      this.#failures = 0;
    } catch (error) {
      this.#failures++;
      this.#options.logger.error("failed to restart containerd", { error: String(error) });
    }
    this.#watch();
  }
}

async function writeConfig(dir: string, base: string, dropIns: readonly DropIn[]): Promise<void> {
  const config = dropIns.length === 0 ? base : (await import("./merge-config.ts")).mergeConfig(base, dropIns);
  await writeFile(join(dir, "config.toml"), config);
}

/** A hard link shares its memory and disk space with the release's file. */
async function placeCompanion({ from, to }: ContainerdSetup["companions"][number]): Promise<void> {
  await rm(to, { force: true });
  if (from === undefined) return;
  await mkdir(dirname(to), { recursive: true, mode: 0o700 });
  await link(from, to).catch(() => copyFile(from, to));
}

function lastLogLine(log: string): string {
  return `${readTail(log, 4096).trimEnd().split("\n").at(-1)}; see ${log}`;
}
