/**
 * Controls the nginx process of a node's ingress proxy: starts it in its own session or adopts a running one, and
 * notifies it of new configurations and routing tables. nginx runs as a user whose only privilege is binding low ports.
 * That user cannot traverse the data directory, so nginx starts in the proxy's directory and resolves all paths from
 * there.
 */
import { closeSync, constants, lstatSync, openSync, statSync } from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { openRequest, send } from "#lib/http/request.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import { readTail } from "#lib/host/file-tail.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { sendSignal } from "#lib/host/processes.ts";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { controlSocket, lifelineFile } from "../config/nginx.ts";
import type { ProxyDirectory } from "./directory.ts";
import { isMaster, findNginxMaster, stopProxy } from "./processes.ts";
import { hostLibraries, layout } from "./installation.ts";

const cwdPrefix = "/proc/self/cwd/";
const responseTimeoutMs = 30_000;
const setprivArgs = [
  `--reuid=${proxyUid}`,
  `--regid=${proxyUid}`,
  "--clear-groups",
  "--no-new-privs",
  ...["--inh-caps", "--ambient-caps", "--bounding-set"].map((set) => `${set}=-all,+net_bind_service`),
];

/** Converts a path within the nginx installation at `root` to a path that the nginx user can open. */
export function pathForNginx(root: string, path: string): string {
  return root === "/" ? `/${path}` : `${cwdPrefix}package/${path}`;
}

/** OpenSSL failed to load a certificate, key or CA bundle that the configuration names. */
export class RejectedFileError extends Error {
  override name = "RejectedFileError";
  readonly file: string;

  constructor(file: string, message: string) {
    super(message);
    this.file = file;
  }
}

export class Nginx {
  readonly #directory: ProxyDirectory;
  readonly #onPossibleExit: () => void;
  #pid: number | undefined;
  #exitPipe: Socket | undefined;
  /** The open directory provides a short socket path. The limit is 107 bytes, which the real path may exceed. */
  #directoryFd: number | undefined;

  /** `onPossibleExit` is called when nginx may have exited. */
  constructor(directory: ProxyDirectory, onPossibleExit: () => void) {
    this.#directory = directory;
    this.#onPossibleExit = onPossibleExit;
    this.#pid = findNginxMaster(directory.path);
  }

  get isRunning(): boolean {
    return this.#pid !== undefined && isMaster(this.#pid, this.#directory.path);
  }

  /** Resolves when nginx serves the configuration with this ID. */
  async start(root: string, configId: string): Promise<void> {
    const setpriv = findExecutable("setpriv");
    if (setpriv === undefined) throw new Error("the ingress proxy requires setpriv: install util-linux");
    const { path: cwd, log: logPath } = this.#directory;
    this.#directory.clearForStart();
    const log = openSync(logPath, "a", 0o600);
    const command = [pathForNginx(root, layout.nginx), "-p", cwdPrefix, "-c", "nginx.conf", "-e", "stderr"];
    const libraryDirs = layout.sharedObjects.map((each) => pathForNginx(root, each));
    const env = {
      LD_LIBRARY_PATH: [...libraryDirs, ...hostLibraries(), pathForNginx(root, layout.spares)].join(":"),
    };
    const readNewLog = this.#logFromNow();
    const child = await startProcess(setpriv, [...setprivArgs, ...command], {
      cwd,
      env,
      detached: true,
      stdio: ["ignore", log, log],
    }).finally(() => closeSync(log));
    child.unref();
    child.once("exit", () => this.#onPossibleExit());
    this.#pid = child.pid;
    await this.#waitUntilServing(configId, () => {
      const end = child.signalCode ?? child.exitCode;
      return end === null ? undefined : readNewLog().trim().split("\n").at(-1) || `nginx exited with ${end}`;
    });
  }

  /** Old workers finish their open connections. If nginx rejects the new configuration, the old one stays in effect. */
  async reload(configId: string): Promise<void> {
    const readNewLog = this.#logFromNow();
    sendSignal(this.#pid, "SIGHUP");
    // Match only at the start of the line: the rest can contain text from clients.
    await this.#waitUntilServing(
      configId,
      () => /^\S+ \S+ \[emerg\].*/m.exec(readNewLog())?.[0] ?? (this.isRunning ? undefined : "nginx exited"),
    );
  }

  /** Makes the workers reread the table. Returns the configuration ID of the worker that responds, if any does. */
  async notifyWorkers(): Promise<string | undefined> {
    const socketPath = this.#socketPath();
    if (socketPath === undefined) return undefined;
    const request = openRequest({ protocol: "http:", socketPath, agent: false });
    const response = await send(request, { timeoutMs: responseTimeoutMs, maxBytes: 65_536 }).catch(
      () => undefined,
    );
    return response?.body.toString();
  }

  /**
   * Watches for the exit of the master. Call this while nginx is serving. The pipe reaches EOF when the master exits,
   * even if the master was adopted and its workers keep running.
   */
  watch(): void {
    if (this.#exitPipe !== undefined) return;
    const fd = openSync(join(this.#directory.path, lifelineFile), constants.O_RDONLY | constants.O_NONBLOCK);
    this.#exitPipe = new Socket({ fd, writable: false }).unref().resume();
    this.#exitPipe
      .on("error", () => undefined)
      .once("close", () => {
        this.#exitPipe = undefined;
        this.#onPossibleExit();
      });
    if (!this.isRunning) this.#onPossibleExit();
  }

  /** Closes this object's file descriptors. nginx keeps running. */
  release(): void {
    this.#exitPipe?.removeAllListeners("close").destroy();
    this.#exitPipe = undefined;
    if (this.#directoryFd !== undefined) closeSync(this.#directoryFd);
    this.#directoryFd = undefined;
  }

  async stop(): Promise<void> {
    this.release();
    await stopProxy(this.#directory.path);
  }

  #socketPath(): string | undefined {
    const { path } = this.#directory;
    const isSocket = (): boolean =>
      lstatSync(join(path, controlSocket), { throwIfNoEntry: false })?.isSocket() === true;
    if (this.#directoryFd === undefined) {
      if (!isSocket()) return undefined;
      this.#directory.sealControl();
      if (!isSocket()) return undefined;
      this.#directoryFd = openSync(path, "r");
    }
    return `/proc/self/fd/${this.#directoryFd}/${controlSocket}`;
  }

  async #waitUntilServing(configId: string, failure: () => string | undefined): Promise<void> {
    const check = async () => (await this.notifyWorkers()) === configId || failure();
    const outcome = await waitUntil(check, { timeoutMs: responseTimeoutMs, intervalMs: 10 });
    if (outcome === true) return;
    const message = outcome?.replace(/^.*?\d+#\d+: /, "") ?? "timed out waiting for nginx to respond";
    const file = /\/files\/(\w+)".*\(SSL:/.exec(message)?.[1];
    throw file
      ? new RejectedFileError(file, message)
      : new Error(`failed to start or reload nginx: ${message}`);
  }

  #logFromNow(): () => string {
    const { log } = this.#directory;
    const size = (): number => statSync(log, { throwIfNoEntry: false })?.size ?? 0;
    const before = size();
    return () => (size() > before ? readTail(log, Math.min(size() - before, 65_536)) : "");
  }
}
