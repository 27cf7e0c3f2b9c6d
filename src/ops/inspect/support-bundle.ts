/**
 * Writes the support bundle of `trivet inspect`. It contains no keys, tokens or Secrets, and only the table columns of
 * workloads. As a second safeguard, every file is redacted before it is added.
 */
import { readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { pack } from "tar-stream";
import { escapeControls } from "#lib/base/control-characters.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { listCertificates } from "./certificates.ts";
import { readTail } from "#lib/host/file-tail.ts";
import { readRotatedLog } from "#lib/host/rotate-log.ts";
import { readIfExists } from "#lib/host/files.ts";
import { run } from "#lib/host/subprocess.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { serviceManagerOf } from "#ops/service/process-control.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { redactSecrets } from "./redact.ts";

const logLinesMax = 20_000;
const commandTimeoutMs = 5_000;
const requestTimeoutMs = 5_000;

/** Maps file names to the functions that produce their content. If a function fails, its file contains the error. */
type Collectors = Record<string, () => string | Promise<string>>;

export async function writeSupportBundle(
  context: OperationContext,
  dataDir: string,
  output?: string,
): Promise<{ path: string; sizeBytes: number }> {
  const identity = requireNode(dataDir);
  const stamp = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, "");
  const name = `trivet-inspect-${identity.name}-${stamp}`;
  const path = resolve(output ?? `${name}.tar.gz`);
  const collectors = {
    ...hostCollectors(dataDir, context.version, identity),
    ...apiCollectors(dataDir),
  };
  const files = new Map<string, string>();
  await context.progress.step("collecting diagnostics", async (report) => {
    await Promise.all(
      Object.entries(collectors).map(async ([file, collect]) => {
        files.set(file, escapeControls(await collectOne(collect)));
        report(file);
      }),
    );
    return `${files.size} files`;
  });
  const archive = await toArchive(name, files);
  try {
    writeFileSync(path, archive, { mode: 0o600, flag: "wx" });
  } catch (error) {
    if (hasCode(error, "EEXIST"))
      throw new Error(`${path} already exists: choose another name with --output`, { cause: error });
    rmSync(path, { force: true });
    throw error;
  }
  return { path, sizeBytes: archive.length };
}

async function collectOne(collect: Collectors[string]): Promise<string> {
  try {
    return redactSecrets(await collect());
  } catch (error) {
    return `not available: ${redactSecrets(errorMessage(error))}\n`;
  }
}

function hostCollectors(dataDir: string, version: string, identity: NodeIdentity): Collectors {
  const command =
    (program: string, ...args: string[]) =>
    () =>
      run(program, args, { timeoutMs: commandTimeoutMs });
  return {
    "versions.txt": async () => {
      const programs = [
        ["uname", "-a"],
        ["containerd", "--version"],
        ["runc", "--version"],
        ["nft", "--version"],
      ] as const;
      const lines = await Promise.all(
        programs.map(([program, ...args]) => collectOne(command(program, ...args))),
      );
      return [`trivet ${version}, node ${process.version}\n`, ...lines].join("");
    },
    "system.txt": () => readTail("/etc/os-release"),
    "memory.txt": () => readTail("/proc/meminfo"),
    "disks.txt": command("df", "-h"),
    "drbd.txt": () => readIfExists("/proc/drbd") ?? "the DRBD module is not loaded\n",
    "addresses.txt": command("ip", "-brief", "address"),
    "routes.txt": command("ip", "route"),
    "node.json": () => formatJson(sanitizeIdentity(identity)),
    "certificates.json": () => formatJson(listCertificates(dataDir, Date.now())),
    "datastore-files.txt": () => listFiles(join(dataDir, "replica")),
    "trivet.log": () => `${serviceManagerOf(dataDir).readLog(logLinesMax).join("\n")}\n`,
    "containerd.log": () => readRotatedLog(join(dataDir, "containerd", "containerd.log"), 8 << 20),
  };
}

/** Returns the collectors that need a running API server. */
function apiCollectors(dataDir: string): Collectors {
  const withClient = (read: (client: ApiClient) => Promise<string>) => async (): Promise<string> => {
    const transport = httpsTransport({
      ...readKubeconfig(ownKubeconfigPath(dataDir)).transport,
      connectTimeoutMs: requestTimeoutMs,
    });
    try {
      const client = createClient({
        transport: (request) =>
          transport.handler({ ...request, signal: AbortSignal.timeout(requestTimeoutMs) }),
        userAgent: "trivet-inspect",
      });
      return await read(client);
    } finally {
      await transport.close();
    }
  };
  const asTable = { accept: "application/json;as=Table;v=v1;g=meta.k8s.io", query: "includeObject=None" };
  const list = (path: string) =>
    withClient(async (client) => formatTable(await client.getPath(path, asTable)));
  return {
    "status.json": async () => formatJson(await readStatus(dataDir)),
    "nodes.txt": list("/api/v1/nodes"),
    "pods.txt": list("/api/v1/pods"),
    "events.txt": list("/api/v1/events"),
    "replicated-volumes.json": withClient(async (client) => formatJson(await listReplicatedVolumes(client))),
  };
}

/** Omits the leader's response to this node's join (`grant`), and the credentials of an external datastore. */
function sanitizeIdentity(identity: NodeIdentity): unknown {
  const { grant: _, settings, ...rest } = identity;
  const { datastore, ...shared } = settings;
  return {
    ...rest,
    settings: {
      ...shared,
      ...(datastore === undefined ? {} : { datastore: { endpoints: datastore.endpoints } }),
    },
  };
}

interface Table {
  columnDefinitions: { name: string }[];
  rows?: { cells: unknown[] }[];
}

/** Formats a Table response as tab-separated lines. */
function formatTable(value: unknown): string {
  const { columnDefinitions, rows } = value as Table;
  const lines = [
    columnDefinitions.map(({ name }) => name),
    ...(rows ?? []).map(({ cells }) => cells.map(String)),
  ];
  return lines.map((cells) => cells.join("\t") + "\n").join("");
}

function listFiles(directory: string): string {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .toSorted()
    .map((name) => {
      const { size, mtime } = statSync(join(directory, name));
      return `${String(size).padStart(12)}  ${mtime.toISOString()}  ${name}\n`;
    })
    .join("");
}

async function toArchive(directory: string, files: ReadonlyMap<string, string>): Promise<Buffer> {
  const archive = pack();
  for (const name of [...files.keys()].toSorted())
    archive.entry({ name: `${directory}/${name}`, mode: 0o600, mtime: new Date() }, files.get(name) ?? "");
  archive.finalize();
  return gzipSync(await buffer(archive));
}

function formatJson(value: unknown): string {
  return `${JSON.stringify(value, undefined, 2)}\n`;
}
