/**
 * Starts a test cluster in a child process, on the pinned Node.js. Each of the two processes cleans up if the other is
 * killed. This file runs on Node.js 22 or later, and on any operating system.
 */
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import type { TestClusterOptions } from "./interface.d.ts";
import type { Access, ClusterMessage, ClusterSpec, OwnerMessage } from "./messages.d.ts";
import { nodeMajor, nodePackageNames } from "./node-packages.ts";

export interface ClusterProcess extends Access {
  child: ChildProcess;
  /** Resolves when the process has exited and its files are deleted. */
  stop: () => Promise<void>;
}

const root = join(import.meta.dirname, "../..");
const maxNodes = 1000;

export async function startClusterProcess(
  options: TestClusterOptions,
  bundle?: string,
): Promise<ClusterProcess> {
  const spec = specOf(options);
  const directory = join(tmpdir(), `trivet-test-cluster-${randomUUID()}`);
  const { node, args, env } = clusterCommand(bundle);
  const child = await startProcess(node, args, {
    // Ctrl-C, or a signal to the owner's process group, must not interrupt the clean-up.
    detached: true,
    windowsHide: true,
    stdio: ["ignore", "ignore", "inherit", "ipc"],
    env: { ...process.env, ...env },
  });
  const exited = new Promise<string>((resolve) => {
    child.on("exit", (code, signal) => resolve(`its process exited with ${signal ?? `status ${code}`}`));
  }).finally(() => rmSync(directory, { recursive: true, force: true }));
  const stop = async (): Promise<void> => {
    child.ref();
    if (child.connected) child.disconnect();
    await exited;
  };
  if (child.connected) child.send({ type: "start", spec, directory } satisfies OwnerMessage, () => undefined);
  const outcome = await Promise.race([
    new Promise<ClusterMessage>((resolve) => child.once("message", resolve)),
    exited.then((error) => ({ error })),
  ]);
  if ("access" in outcome) return { ...outcome.access, child, stop };
  await stop();
  throw new Error(`failed to start the test cluster: ${outcome.error}`);
}

/** Returns what runs `process-main.ts`. Only packages have the bundle. A checkout runs the source. */
export function clusterCommand(bundle = join(root, "bundle/test-cluster.mjs")): {
  node: string;
  args: string[];
  env: Record<string, string>;
} {
  const env = {
    // A test runner's loaders, debugger and coverage are not meant for this process.
    NODE_OPTIONS: "",
    NODE_V8_COVERAGE: "",
    NODE_COMPILE_CACHE: join(root, "node_modules/.cache/trivet"),
    MALLOC_ARENA_MAX: "2",
    TRIVET_ROOT: root,
  };
  return { node: findNode(), args: nodeArguments(bundle), env };
}

function specOf({ nodes = 1, manifests = [] }: TestClusterOptions): ClusterSpec {
  if (!Number.isInteger(nodes) || nodes < 0 || nodes > maxNodes)
    throw new RangeError(`nodes must be a whole number from 0 to ${maxNodes}, not ${JSON.stringify(nodes)}`);
  if (!Array.isArray(manifests)) throw new TypeError("manifests must be an array of paths and objects");
  return { nodes, manifests: manifests.map((each) => (each instanceof URL ? fileURLToPath(each) : each)) };
}

function findNode(): string {
  if (Number.parseInt(process.versions.node) === nodeMajor) return process.execPath;
  const platform = `${process.platform}-${process.arch}`;
  const binary = process.platform === "win32" ? "bin/node.exe" : "bin/node";
  const name = nodePackageNames[platform];
  const directories = createRequire(import.meta.url).resolve.paths("trivet") ?? [];
  const candidates = [
    // The .deb and the archive, the npm package, and a checkout
    join(root, binary),
    ...(name === undefined ? [] : directories.map((each) => join(each, name, binary))),
    join(root, "node_modules/node", binary),
  ];
  const found = candidates.find((each) => existsSync(each));
  if (found !== undefined) return found;
  if (Number.parseInt(process.versions.node) > nodeMajor) return process.execPath;
  const advice = name === undefined ? "" : `, or install trivet with its optional dependency ${name}`;
  throw new Error(`failed to find Node.js ${nodeMajor} for the test cluster: run on that version${advice}`);
}

function nodeArguments(bundle: string): string[] {
  const flags = ["--disable-warning=ExperimentalWarning", "--max-semi-space-size=4"];
  if (existsSync(bundle)) return [...flags, bundle];
  const ownImports = new URL("../main/own-imports.ts", import.meta.url).href;
  return [...flags, `--import=${ownImports}`, join(import.meta.dirname, "process-main.ts")];
}
