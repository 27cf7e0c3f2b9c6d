/**
 * Watches the kubelet's plugins_registry directory. A plugin stays registered while its socket exists in that directory
 * or a subdirectory. Until a socket appears, the only cost is one inotify watch. Handlers implement each plugin type.
 */
import { watch } from "node:fs";
import type { FSWatcher } from "node:fs";
import { lstat, mkdir, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { errorMessage, ignoreErrorCodes } from "#lib/base/errors.ts";
import { WorkQueue } from "#lib/async/work-queue.ts";
import type { PluginHandlers } from "./handshake.ts";

export interface PluginRegistryOptions {
  directory: string;
  handlers: PluginHandlers;
  clock: Clock;
  logger: Logger;
}

const maxDepth = 4;
const maxSockets = 256;

export class PluginRegistry {
  readonly #options: PluginRegistryOptions;
  /** Holds socket paths to reconcile, and the directory's path to request a rescan. */
  readonly #queue: WorkQueue;
  readonly #abort = new AbortController();
  #watchers: FSWatcher[] = [];
  /** The inode and mtime of each socket by path, to detect a replaced socket. */
  #sockets = new Map<string, string>();
  readonly #registered = new Map<string, { identity?: string; undo(): Promise<void> }>();

  constructor(options: PluginRegistryOptions) {
    this.#options = options;
    this.#queue = new WorkQueue({ clock: options.clock, backoffFirstMs: 500, backoffLimitMs: 122_000 });
  }

  start(): void {
    this.#queue.add(this.#options.directory);
    void this.#queue.serve((path) => this.#process(path));
  }

  /** Plugins stay registered in the API, because the next kubelet process will find their sockets. */
  close(): void {
    this.#abort.abort();
    this.#queue.close();
    for (const watcher of this.#watchers) watcher.close();
  }

  async #process(path: string): Promise<void> {
    try {
      await (path === this.#options.directory ? this.#scan() : this.#reconcile(path));
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      // Warn only once, because the socket of a killed plugin stays forever.
      const level = this.#queue.failures(path) === 1 ? "warn" : "debug";
      this.#options.logger[level]("failed to register plugin; will retry", {
        path,
        error: errorMessage(error),
      });
      throw error;
    }
  }

  async #scan(): Promise<void> {
    const { directory } = this.#options;
    const [before, oldWatchers] = [this.#sockets, this.#watchers.splice(0)];
    const found = new Map<string, string>();
    try {
      await mkdir(directory, { recursive: true, mode: 0o750 });
      await this.#walk(directory, found, 0);
    } finally {
      for (const watcher of oldWatchers) watcher.close();
    }
    this.#sockets = found;
    for (const path of new Set([...before.keys(), ...found.keys()]))
      if (before.get(path) !== found.get(path)) {
        this.#queue.forget(path);
        this.#queue.add(path);
      }
  }

  async #walk(directory: string, found: Map<string, string>, depth: number): Promise<void> {
    this.#abort.signal.throwIfAborted();
    const rescan = () => this.#queue.add(this.#options.directory);
    this.#watchers.push(watch(directory, rescan).on("error", rescan));
    for (const name of await readdir(directory)) {
      if (name.startsWith(".")) continue;
      const path = join(directory, name);
      const stats = await lstat(path, { bigint: true }).catch(ignoreErrorCodes("ENOENT"));
      // A symlink may lead to a socket, but is not followed into a directory. A broken symlink is skipped.
      const target = stats?.isSymbolicLink()
        ? await stat(path, { bigint: true }).catch(() => undefined)
        : stats;
      if (target?.isSocket() && found.size < maxSockets) found.set(path, `${target.ino}/${target.mtimeNs}`);
      else if (stats?.isDirectory() && depth < maxDepth)
        await this.#walk(path, found, depth + 1).catch(ignoreErrorCodes("ENOENT"));
    }
  }

  async #reconcile(path: string): Promise<void> {
    const identity = this.#sockets.get(path);
    const known = this.#registered.get(path);
    if (identity !== undefined && known?.identity === identity) return;
    await known?.undo();
    this.#registered.delete(path);
    if (identity === undefined) return;
    const { registerPlugin } = await import("./handshake.ts");
    const { type, name } = await registerPlugin(
      path,
      this.#options.handlers,
      (undo) => this.#registered.set(path, { undo }),
      this.#abort.signal,
    );
    this.#registered.get(path)!.identity = identity;
    this.#options.logger.info("registered plugin", { type, name });
  }
}
