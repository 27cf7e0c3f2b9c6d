/**
 * The kernel's NFS server for one volume. It lives in the network, mount and UTS namespaces of its nfsdcld process,
 * which outlives the node's process. A veth device is its only connection.
 */
import { existsSync, globSync } from "node:fs";
import { mkdir, open, readdir, readlink, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { retry, waitUntil } from "#lib/async/wait.ts";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { readIfExists } from "#lib/host/files.ts";
import { holdsFile } from "#lib/host/process-identity.ts";
import { sendSignal, waitForProcessExit } from "#lib/host/processes.ts";
import { run, startProcess } from "#lib/host/subprocess.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { batch, familyFlags, hostRunner } from "#network/kernel/tools.ts";
import { sha256 } from "#node/volumes/layout.ts";
import type { VolumeStore } from "#storage/local/node/store.ts";
import { exportEntries } from "./export-table.ts";
import type { Nfsdcld } from "./nfs-setup.ts";
import { nfsPort } from "./routes.ts";
import { recordPath } from "./run-directory.ts";
import { addLinkCommand, configureLinkCommands, hostDeviceOf } from "./server-link.ts";

/** An idle client notices a new server within a lease. It must then reclaim its locks within the grace period. */
const leaseSeconds = 20;
const graceSeconds = 30;
const threads = 8;
const processWait = { timeoutMs: 30_000, intervalMs: 50 };

/**
 * Clients reclaim locks only from a server with the same host name. The tmpfs mounts hide the host's rpcbind socket and
 * NFS state, from which a new server would remove the entries of the host's own server.
 */
const daemonScript = `echo $$ >"$1"; echo "$2" >/proc/sys/kernel/hostname; shift 2
mount -nt tmpfs tmpfs /run
[ ! -d /var/lib/nfs ] || mount -nt tmpfs tmpfs /var/lib/nfs
mount -nt nfsd -o X-mount.mkdir nfsd /run/nfsd
mount -nt rpc_pipefs -o X-mount.mkdir rpc_pipefs /run/pipefs
exec "$@"`;

const startScript = `ip link set lo up; cd /run/nfsd
echo "-2 -3 +4 -4.0" >versions
echo ${leaseSeconds} >nfsv4leasetime
echo ${graceSeconds} >nfsv4gracetime
echo tcp ${nfsPort} >portlist
echo ${threads} >threads`;

const cacheScript = String.raw`cd "$1"; while read -r cache entry; do printf '%s\n' "$entry" >"$cache/channel"; done`;

export class NfsServer {
  readonly #store: VolumeStore;
  readonly #id: string;
  readonly #minor: number;
  readonly #record: string;
  readonly #device: string;

  constructor(store: VolumeStore, runDir: string, id: string, minor: number) {
    this.#store = store;
    this.#id = id;
    this.#minor = minor;
    this.#record = recordPath(runDir, "server", id, minor);
    this.#device = hostDeviceOf(minor);
  }

  get isConnected(): boolean {
    return this.#hasDevice && this.#pid !== undefined;
  }

  get hasClients(): boolean {
    return this.isConnected && globSync("*", { cwd: `/proc/${this.#pid}/root/run/nfsd/clients` }).length > 0;
  }

  /** False if the kernel could not use nfsdcld, for example because the volume is full. */
  get canRecoverLocks(): boolean {
    return existsSync(`/proc/${this.#pid}/root/run/pipefs/nfsd/cld`);
  }

  /** Mounts the volume, and starts a server that is not connected yet. Replaces any previous server. */
  async start(nfsdcld: Nfsdcld, mountOptions: readonly string[]): Promise<void> {
    await this.stop();
    await mkdir(this.#record, { recursive: true, mode: 0o700 });
    const directory = await this.#store.open(this.#id, false, mountOptions);
    await this.#startDaemon(nfsdcld, join(dirname(directory), "nfs-clients"));
    await this.#enter(["sh", "-ec", startScript]);
  }

  async connect(): Promise<void> {
    const pid = this.#pid;
    if (pid === undefined) throw new Error("failed to connect the NFS server: nfsdcld has exited");
    await batch(hostRunner, "ip", [addLinkCommand(this.#minor, pid)]);
  }

  /** Exports the volume to these nodes. The server has a route to no other address. */
  async admit(nodeIP: string, clientIPs: readonly string[]): Promise<void> {
    const entries = exportEntries(this.#id, await this.#store.open(this.#id, false, []), clientIPs);
    const input = entries.map((entry) => `${entry.join(" ")}\n`).join("");
    await run("sh", ["-ec", cacheScript, "sh", `/proc/${this.#pid}/net/rpc`], { input });
    const family = familyOf(nodeIP);
    const { server, host } = configureLinkCommands(nodeIP, this.#minor, clientIPs);
    await this.#enter(["ip", familyFlags[family], "-batch", "-"], `${server.join("\n")}\n`);
    await batch(hostRunner, "ip", host, family);
  }

  /** Afterwards, no response reaches a client. This never waits for the volume's I/O. */
  async disconnect(): Promise<void> {
    if (!this.#hasDevice) return;
    await hostRunner("ip", ["link", "del", this.#device]).catch((error: unknown) => {
      if (this.#hasDevice) throw error;
    });
  }

  /** Undoes `start`, and returns whether that was necessary. The clients stay recorded on the volume. Its I/O must not be frozen. */
  async stop(): Promise<boolean> {
    if (!existsSync(this.#record)) return false;
    await this.disconnect();
    if (this.#pid !== undefined) {
      // A thread would wait forever for a response from a daemon that was killed.
      await this.#enter(["sh", "-ec", "[ ! -e /run/nfsd/threads ] || echo 0 >/run/nfsd/threads"]);
      sendSignal(this.#pid, "SIGKILL");
      await waitForProcessExit(() => this.#pid !== undefined, processWait.timeoutMs);
    }
    // The kernel releases the server's files in the background.
    await retry(() => this.#store.close(this.#id), { timeoutMs: 5000, intervalMs: 200 });
    await rm(this.#record, { recursive: true });
    return true;
  }

  get #hasDevice(): boolean {
    return existsSync(`/sys/class/net/${this.#device}`);
  }

  get #pid(): number | undefined {
    const pid = Number(readIfExists(join(this.#record, "pid")));
    // The PID may have been reused. Only the daemon has the log as its standard error.
    return holdsFile(pid, "fd/2", join(this.#record, "log")) ? pid : undefined;
  }

  async #startDaemon({ path, libraryDirs }: Nfsdcld, stateDir: string): Promise<void> {
    const logPath = join(this.#record, "log");
    const namespaces = ["--net", "--uts", "--mount", "--propagation=slave"];
    const shell = ["sh", "-ec", daemonScript, "sh", join(this.#record, "pid"), sha256(this.#id)];
    const environment = ["env", `LD_LIBRARY_PATH=${libraryDirs.join(":")}`];
    const daemon = [path, "--foreground", "--pipefsdir=/run/pipefs", `--storagedir=${stateDir}`];
    await using log = await open(logPath, "w");
    const child = await startProcess("unshare", [...namespaces, ...shell, ...environment, ...daemon], {
      cwd: "/",
      detached: true,
      stdio: ["ignore", log.fd, log.fd],
    });
    child.unref();
    const isReady = (): Promise<boolean> => isWatchingPipe(child.pid!);
    await waitUntil(async () => child.exitCode !== null || (await isReady()), processWait);
    if (!(await isReady()))
      throw new Error(`failed to start nfsdcld: ${readIfExists(logPath)?.trim() || "timed out"}`);
  }

  #enter(argv: readonly string[], input?: string): Promise<string> {
    return run("nsenter", [`--target=${this.#pid}`, "--net", "--uts", "--mount", ...argv], { input });
  }
}

/** The kernel waits only a second for nfsdcld, which watches for the kernel's pipe once it has opened its database. */
async function isWatchingPipe(pid: number): Promise<boolean> {
  const ignoreGone = ignoreErrorCodes("ENOENT", "ESRCH");
  for (const fd of (await readdir(`/proc/${pid}/fd`).catch(ignoreGone)) ?? [])
    if ((await readlink(`/proc/${pid}/fd/${fd}`).catch(ignoreGone)) === "anon_inode:inotify") return true;
  return false;
}
