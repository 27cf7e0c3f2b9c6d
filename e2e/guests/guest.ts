/** One user-mode Linux guest. Its state is stored in files, so the guest can outlive the process that started it. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import {
  closeSync,
  existsSync,
  globSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { readIfExists } from "#lib/host/files.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import { childrenOf, identifyProcess, isAlive, signal } from "#lab/processes.ts";
import type { ProcessId } from "#lab/processes.ts";
import { waitFor } from "../harness/harness.ts";
import type { Outcome } from "../harness/harness.ts";
import { sourceDir, stateDir } from "./files.ts";
import { kernelPath } from "./kernel.ts";
import { inNetwork } from "./network.ts";

const resetMessage = "the guest was reset";
/** User-mode Linux drops a timer signal that arrives within the previous one's handler, and then waits for it for ever. */
const runKernel = `(exec -a /bin/false "$@") & kernel=$!
  (sleep 5; while kill -ALRM $kernel; do sleep 1; done) & wait $kernel`;
/**
 * Boots the kernel again after each reset, in a new PID namespace that leaves no process behind. User-mode Linux would
 * reboot by executing its argv[0] with the tap device still open, so argv[0] is `false`.
 */
const firmware = `mount --mkdir --bind "$1" share/trivet && mount -t tmpfs -o huge=always tmpfs /dev/shm && shift || exit
until TMPDIR=/dev/shm unshare --pid --fork bash -c '${runKernel}' boot "$@"; do
  echo "${resetMessage}"
  rm -rf /dev/shm/* share/*.taken
  sleep 1
done`;

interface CommandOptions {
  input?: string | Uint8Array;
  timeoutMs?: number;
}

export class Guest {
  readonly name: string;
  readonly address: string;
  readonly directory: string;
  readonly disk: string;
  /** If this file exists, the guest has it as /dev/ubdb, and its root is read-only. */
  readonly dataDisk: string;
  readonly consoleLog: string;
  readonly #number: number;

  /** `number` is from 1 to 9. */
  constructor(number: number) {
    this.#number = number;
    this.name = `n${number}`;
    this.address = `192.0.2.1${number}`;
    this.directory = join(stateDir, this.name);
    this.disk = join(this.directory, "disk");
    this.dataDisk = join(this.directory, "data");
    this.consoleLog = join(this.directory, "console.log");
  }

  get isRunning(): boolean {
    return isAlive(this.#process());
  }

  /** How often the guest has rebooted: on request, or after a watchdog timeout or a kernel panic. */
  get resets(): number {
    return (readIfExists(this.consoleLog) ?? "").split(resetMessage).length - 1;
  }

  /** Resolves when the guest accepts commands. Trivet is then still starting. */
  async powerOn(memoryMb = 1400): Promise<void> {
    if (!this.isRunning) await this.#boot(memoryMb);
    await this.must("true");
  }

  /** Loses the guest's page cache, but no write that its disk has received. */
  async cutPower(): Promise<void> {
    const unshare = this.#process();
    await waitFor(`${this.name} to lose power`, () => {
      if (!isAlive(unshare)) return true;
      for (const init of childrenOf(unshare.pid)) signal(init, "SIGKILL");
      return false;
    });
  }

  /** Resolves when the kernel has stopped. After a reboot, `powerOn` waits until the guest accepts commands again. */
  async shutDown(command: "poweroff" | "reboot"): Promise<void> {
    const { resets } = this;
    const { code, stderr } = await this.run(`systemctl ${command}`);
    // The shutdown may terminate the command before it exits.
    assert.notEqual(code, 1, stderr);
    await waitFor(`the ${command} of ${this.name}`, () =>
      command === "reboot" ? this.resets > resets : !this.isRunning,
    );
  }

  /**
   * Runs bash commands as root, through the shared folder that `machine run` also uses. The code is -1 after a timeout,
   * a power cut or a reset.
   */
  async run(commands: string, { input = "", timeoutMs = 300_000 }: CommandOptions = {}): Promise<Outcome> {
    const process = this.#process();
    if (!isAlive(process)) return { code: -1, stdout: "", stderr: `${this.name} is powered off\n` };
    const id = join(this.directory, "share", randomUUID());
    const read = (suffix: string) => readIfExists(`${id}.${suffix}`);
    writeFileSync(`${id}.in`, input);
    writeFileSync(`${id}.new`, commands);
    renameSync(`${id}.new`, `${id}.order`);
    const isLost = () => !isAlive(process) || (read("order") ?? read("taken")) === undefined;
    await waitUntil(() => read("done") !== undefined || isLost(), { timeoutMs, intervalMs: 50 });
    const outcome = {
      code: Number(read("done") ?? -1),
      stdout: read("out") ?? "",
      stderr: read("err") ?? "",
    };
    if (outcome.code === -1) outcome.stderr += `the command did not finish: see ${this.consoleLog}\n`;
    for (const file of globSync(`${id}.*`)) rmSync(file, { force: true });
    return outcome;
  }

  /** Like `run`, but throws if a command fails. Returns the trimmed output. */
  async must(commands: string, options?: CommandOptions): Promise<string> {
    const { code, stdout, stderr } = await this.run(`set -e\n${commands}`, options);
    if (code !== 0) throw new Error(`${this.name}: ${commands}\nexited with ${code}\n${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Allocates every free block, including those reserved for root. This takes no space on the host. */
  async fillDisk(): Promise<void> {
    await this.must("fallocate --length 1T /filler || true; test $(stat -fc %a /) = 0");
  }

  async freeDisk(): Promise<void> {
    await this.must("rm -f /filler");
  }

  #process(): ProcessId | undefined {
    const text = readIfExists(join(this.directory, "process.json"));
    return text === undefined ? undefined : (JSON.parse(text) as ProcessId);
  }

  async #boot(memoryMb: number): Promise<void> {
    const share = join(this.directory, "share");
    rmSync(share, { recursive: true, force: true });
    mkdirSync(share);
    const parameters = [
      `ubda=${this.disk}`,
      `hostfs=${share}`,
      `vec0:transport=tap,gro=1,ifname=${this.name},mac=02:00:00:00:00:0${this.#number}`,
      `systemd.hostname=${this.name}`,
      `mem=${memoryMb}M`,
      ...(existsSync(this.dataDisk) ? [`ubdb=${this.dataDisk}`, "ro"] : ["rw"]),
      ..."root=/dev/ubda rootflags=discard uml_dir=/dev/shm drbd.minor_count=1".split(" "),
      ..."apparmor=0 audit=0 con=null con0=null,fd:1 con1=null ssl=null".split(" "),
      // With io_uring, user-mode Linux 6.12 corrupts the memory of processes. Linux 6.1 ignores the parameter.
      "sysctl.kernel.io_uring_disabled=2",
    ];
    // Each system call in the guest switches between two host processes, which is much faster on a single CPU.
    const pinned = ["taskset", "--cpu-list", String((this.#number - 1) % availableParallelism())];
    const contained = [
      "unshare",
      "--pid",
      "--mount-proc",
      "--kill-child",
      "bash",
      "-c",
      firmware,
      "firmware",
    ];
    const log = openSync(this.consoleLog, "a");
    const child = await startProcess(
      ...inNetwork(...pinned, ...contained, sourceDir, kernelPath, ...parameters),
      {
        cwd: this.directory,
        detached: true,
        stdio: ["ignore", log, log],
      },
    ).finally(() => closeSync(log));
    child.unref();
    const process = identifyProcess(child.pid ?? 0);
    assert.ok(process, `failed to start ${this.name}: see ${this.consoleLog}`);
    writeFileSync(join(this.directory, "process.json"), JSON.stringify(process));
  }
}
