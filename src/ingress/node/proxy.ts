/**
 * Applies the ingress routing table to a node's nginx in the least disruptive way: a table update, a reload, or a
 * restart. The table's frame is the part that goes into nginx.conf and so needs a reload: the ports, and the profiles
 * (the settings of each nginx location).
 */
import { once } from "node:events";
import { createServer } from "node:net";
import { hash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import * as v from "valibot";
import { errorCode, hasCode } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { parseJson } from "#lib/base/validate.ts";
import { equalJson } from "#lib/base/json.ts";
import { renderNginxConfig, configIdPlaceholder } from "../config/nginx.ts";
import type { NginxHost } from "../config/nginx.ts";
import { h2cKey, reloadKey } from "../names.ts";
import type { Frame, Table } from "../plan/model.ts";
import { changesBetween } from "../table-changes.ts";
import { ProxyDirectory } from "./directory.ts";
import { Nginx, RejectedFileError, pathForNginx } from "./nginx.ts";
import { prefaceScriptOf, stopProxy } from "./processes.ts";
import { tableForStaleConfig } from "./stale-config.ts";
import { buildIdOf, createNginxInstaller, layout } from "./installation.ts";
import { frameIn } from "../plan/model.ts";

/** Maps each port to the reason why it is not served, or to null if it is served. */
export type PortStates = Record<number, string | null> & { [h2cKey]?: string; [reloadKey]?: string };

/** The build and ports of the running nginx. They are stored in a file, for the next process that adopts nginx. */
const runningStateSchema = v.object({ build: v.string(), ports: v.array(v.number()) });
type RunningState = v.InferOutput<typeof runningStateSchema>;

export const workerCount = Math.min(availableParallelism(), 8);
const runningStateFile = "given.json";

export class Proxy {
  /** The table's files that nginx failed to load, with its error message. */
  readonly rejectedFiles = new Map<string, string>();
  readonly #directory: ProxyDirectory;
  readonly #nginx: Nginx;
  readonly #ensureNginx: () => Promise<string>;
  #applied: { table: Table; frame: Frame; configId: string; states: PortStates } | undefined;
  #hasFailed = false;

  constructor(dir: string, stop: AbortSignal, onPossibleExit: () => void, clock: Pick<Clock, "monotonicMs">) {
    this.#directory = new ProxyDirectory(dir);
    this.#nginx = new Nginx(this.#directory, onPossibleExit);
    this.#ensureNginx = createNginxInstaller(dir, stop, clock);
  }

  /** The ports that nginx currently serves, even if the last update failed. */
  get ports(): number[] {
    return this.#readRunningState()?.ports ?? [];
  }

  /** If this rejects, the routes that nginx cannot serve as the table specifies are closed. */
  async serve(table: Table): Promise<PortStates> {
    // Another attempt may take as long to fail as the last one.
    if (this.#hasFailed) await this.#failClosed(table);
    try {
      const states = await this.#apply(table);
      this.#hasFailed = false;
      return states;
    } catch (error) {
      this.#hasFailed = true;
      await this.#failClosed(table);
      throw error;
    }
  }

  release(): void {
    this.#nginx.release();
  }

  async #apply(table: Table): Promise<PortStates> {
    const frame = frameIn(table);
    const last = this.#applied;
    this.#applied = undefined;
    if (
      last !== undefined &&
      canSkipReload(last.frame, frame) &&
      this.#nginx.isRunning &&
      !(await canBindUnservedPort(last.states))
    ) {
      await this.#updateTable(last, table);
      this.#applied = { ...last, table };
    } else this.#applied = { table, frame, ...(await this.#configure(table, frame)) };
    this.#directory.rotateLog();
    this.#nginx.watch();
    return this.#applied.states;
  }

  /** Makes the configuration that is in effect follow the table. Stops nginx if that is impossible. */
  async #failClosed(table: Table): Promise<void> {
    this.#applied = undefined;
    let isUpdated = false;
    try {
      const configId = this.#nginx.isRunning ? await this.#nginx.notifyWorkers() : undefined;
      // The response comes from an unprivileged process, and becomes part of a path.
      if (configId === undefined || !/^\w+$/.test(configId)) return;
      const served = this.#directory.readFrame(configId);
      const adapted = served && tableForStaleConfig(table, served);
      if (adapted === undefined) return;
      this.#directory.writeTable(adapted, configId, false);
      isUpdated = (await this.#nginx.notifyWorkers()) !== undefined;
    } finally {
      if (!isUpdated) await this.#nginx.stop();
    }
  }

  async #updateTable(last: { table: Table; configId: string }, table: Table): Promise<void> {
    const changes = changesBetween(last.table, table);
    if (changes.length === 0) return;
    const isAppended = this.#directory.appendToTable(changes, last.configId);
    if (!isAppended) this.#directory.writeTable(table, last.configId, false);
    if ((await this.#nginx.notifyWorkers()) === undefined)
      throw new Error("failed to update the routing table: nginx is not responding");
    if (!isAppended) this.#directory.removeStaleFiles(table, last.configId);
  }

  #readRunningState(): RunningState | undefined {
    const text = this.#nginx.isRunning && this.#directory.read(runningStateFile);
    return text ? parseJson(runningStateSchema, text, runningStateFile) : undefined;
  }

  async #configure(table: Table, frame: Frame): Promise<{ configId: string; states: PortStates }> {
    const directory = this.#directory;
    const root = await this.#ensureNginx();
    const build = buildIdOf(root);
    const running = this.#readRunningState();
    const reusable = running?.build === build ? running : undefined;
    if (reusable === undefined) await this.#nginx.stop();
    await directory.prepare();
    const states: PortStates = {};
    for (const { port } of frame.ports)
      states[port] = reusable?.ports.includes(port) ? null : await bindError(port);
    if (frame.ports.some(({ takesH2c }) => takesH2c) && !supportsH2c(root))
      states[h2cKey] =
        "HTTP/2 without TLS requires glibc 2.35 or the host's nginx package: use an HTTPS listener";
    const ports = frame.ports
      .filter(({ port }) => states[port] === null)
      .map((each) => ({ ...each, takesH2c: each.takesH2c && !(h2cKey in states) }));
    const text = renderNginxConfig({ ...frame, ports }, describeHost(root, directory.path));
    const configId = hash("sha256", JSON.stringify([text, directory.scripts])).slice(0, 16);
    directory.writeTable(table, configId, reusable === undefined);
    directory.write("nginx.conf", text.replaceAll(configIdPlaceholder, configId));
    await this.#loadWithoutRejectedFiles(table, async () => {
      if (reusable === undefined) await this.#nginx.start(root, configId);
      else if ((await this.#nginx.notifyWorkers()) !== configId) await this.#nginx.reload(configId);
    });
    directory.write(
      runningStateFile,
      JSON.stringify({ build, ports: ports.map(({ port }) => port) } satisfies RunningState),
    );
    directory.removeStaleFiles(table, configId);
    return { configId, states };
  }

  /** The host's OpenSSL can be stricter than the control plane's, and nginx rejects its whole configuration for one file. */
  async #loadWithoutRejectedFiles(table: Table, load: () => Promise<void>): Promise<void> {
    for (const file of this.rejectedFiles.keys())
      if (!table.has(`file ${file}`)) this.rejectedFiles.delete(file);
    const replaced = new Set<string>();
    for (;;) {
      try {
        return await load();
      } catch (error) {
        if (!(error instanceof RejectedFileError) || replaced.has(error.file)) throw error;
        this.#directory.replaceWithPlaceholder(error.file);
        replaced.add(error.file);
        this.rejectedFiles.set(error.file, error.message);
      }
    }
  }
}

export function unservedPorts(states: PortStates): number[] {
  return Object.entries(states).flatMap(([key, portError]) =>
    key === h2cKey || key === reloadKey || portError === null ? [] : Number(key),
  );
}

export function hasRunIn(dir: string): boolean {
  return existsSync(join(dir, "nginx.conf"));
}

/** Stops the proxy and deletes its directory, including the TLS keys and a copy of nginx that would become outdated. */
export async function removeProxy(dir: string): Promise<void> {
  await stopProxy(dir);
  await rm(dir, { recursive: true, force: true });
}

/** Profiles that are no longer used do not cause a reload: they are harmless, and a reload closes idle connections. */
function canSkipReload(served: Frame, desired: Frame): boolean {
  return (
    equalJson(served.ports, desired.ports) &&
    equalJson(served.headerLimits, desired.headerLimits) &&
    Object.keys(desired.profiles).every((name) => name in served.profiles)
  );
}

async function canBindUnservedPort(states: PortStates): Promise<boolean> {
  for (const port of unservedPorts(states)) if ((await bindError(port)) === null) return true;
  return false;
}

/**
 * Returns null if the port is free in both IP families. A port that fails is left out of the configuration, because
 * nginx would otherwise serve no port at all.
 */
async function bindError(port: number): Promise<string | null> {
  for (const host of hasIpv6() ? ["0.0.0.0", "::"] : ["0.0.0.0"]) {
    const server = createServer((socket) => socket.destroy());
    try {
      await once(server.listen({ host, port, ipv6Only: host === "::" }), "listening");
    } catch (error) {
      if (hasCode(error, "EADDRINUSE")) return `port ${port} is already in use by another process`;
      return `failed to listen on port ${port}: ${errorCode(error)}`;
    }
    await once(server.close(), "close");
  }
  return null;
}

function hasIpv6(): boolean {
  return existsSync("/proc/net/if_inet6");
}

/**
 * h2c detection uses Debian's njs module, which needs a newer glibc than the rest of the archive and than RHEL 9 has.
 */
function supportsH2c(root: string): boolean {
  return (
    root === "/" || !existsSync("/lib64/libm.so.6") || readFileSync("/lib64/libm.so.6").includes("GLIBC_2.35")
  );
}

function describeHost(root: string, dir: string): NginxHost {
  const resolvePath = (path: string): string => pathForNginx(root, path);
  const hardLimit = /^Max open files\s+\S+\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
  return {
    program: {
      modules: resolvePath(layout.modules),
      scripts: resolvePath(layout.scripts),
      libraries: resolvePath(layout.libraries),
    },
    prefaceScript: prefaceScriptOf(dir),
    workers: workerCount,
    openFilesMax: Math.min(Number(hardLimit ?? Infinity), 65_536),
    hasIpv6: hasIpv6(),
  };
}
