/**
 * Runs the CNCF Distribution process. It runs as a dedicated user, listens on a Unix socket that only root can reach,
 * and is killed when the node's process exits. That user cannot traverse the data directory, so the process starts in
 * the registry's directory and uses only relative paths.
 */
import * as fs from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { readIfExists } from "#lib/host/files.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { ProcessError, run, startProcess } from "#lib/host/subprocess.ts";
import type { Logger } from "#lib/base/ports.ts";
import { findExecutable, executableDirectories } from "#lib/host/paths.ts";
import { storeName } from "./layout.ts";
import { binaryName } from "./binary.ts";

/** Neither adduser nor systemd allocates IDs in this range. */
const uid = 60932;
const setprivArgs = [
  `--reuid=${uid}`,
  `--regid=${uid}`,
  "--clear-groups",
  "--no-new-privs",
  "--pdeathsig=KILL",
];
const socketName = "run/r.sock";
const startTimeoutMs = 60_000;

/** No blob cache is configured, because it would still list blobs after they are garbage collected. */
const config = `version: 0.1
log: { level: error, accesslog: { disabled: true } }
storage:
  filesystem: { rootdirectory: ${storeName} }
  delete: { enabled: true }
validation: { disabled: true }
http: { net: unix, addr: ${socketName}, relativeurls: true }
`;

export interface Distribution {
  socket: string;
  /** Resolves with the reason when the process exits. */
  exited: Promise<string>;
  stop(): Promise<void>;
}

/** Resolves when Distribution is listening. */
export async function startDistribution(dir: string, binary: string, logger: Logger): Promise<Distribution> {
  const launcher = findSetpriv();
  prepareDirectory(dir);
  const binaryFd = fs.openSync(binary, "r");
  const child = await startProcess(launcher, [...setprivArgs, `./${binaryName}`, "serve", "config.yml"], {
    cwd: dir,
    env: { OTEL_TRACES_EXPORTER: "none" },
    stdio: ["ignore", "ignore", "pipe", binaryFd],
    detached: true,
  }).finally(() => fs.closeSync(binaryFd));
  let lastLine = "";
  let hasExited = false;
  const exited = new Promise<string>((resolve) => {
    child.once("close", (code, signal) =>
      resolve(`${binaryName} exited with ${signal ?? `status ${code} ${lastLine}`.trim()}`),
    );
  }).finally(() => (hasExited = true));
  createInterface(child.stderr).on("line", (line) => {
    lastLine = line.slice(0, 300);
    // 4xx responses are normal, because every push checks for blobs that do not exist yet.
    logger[line.includes("response.status=4") ? "debug" : "warn"](binaryName, { line });
  });
  async function stop(): Promise<void> {
    child.kill("SIGKILL");
    await exited;
  }
  const socket = join(dir, socketName);
  const isListening = () => fs.lstatSync(socket, { throwIfNoEntry: false })?.isSocket() === true;
  await waitUntil(() => hasExited || isListening(), { timeoutMs: startTimeoutMs });
  // Revoke write access, so that Distribution cannot replace the socket that root connects to with a symlink.
  fs.chownSync(join(dir, "run"), 0, 0);
  fs.chmodSync(join(dir, "run"), 0o700);
  if (hasExited) throw new Error(await exited);
  if (isListening()) return { socket, exited, stop };
  await stop();
  throw new Error(`${binaryName} did not start within ${startTimeoutMs / 1000} s`);
}

/**
 * Runs a command as the owner of the stored files, so that root never follows a symlink in them. Returns its output.
 */
export async function runAsStoreOwner(dir: string, ...command: string[]): Promise<string> {
  const options = { cwd: dir, baseEnv: { PATH: executableDirectories().join(":") }, timeoutMs: 600_000 };
  try {
    return await run(findSetpriv(), [...setprivArgs, ...command], options);
  } catch (cause) {
    const stderr = cause instanceof ProcessError ? cause.result.stderr : "";
    const reason = stderr.split("\n")[0] || "no error output";
    throw new Error(`failed to run ${command[0]} in ${dir}: ${reason}`, { cause });
  }
}

function findSetpriv(): string {
  const found = findExecutable("setpriv");
  if (found === undefined) throw new Error("the registry requires setpriv: install util-linux");
  return found;
}

/** Writes only missing or changed files, so that the registry can start on a full disk. */
function prepareDirectory(dir: string): void {
  for (const name of [storeName, "run"]) fs.mkdirSync(join(dir, name), { recursive: true, mode: 0o700 });
  fs.rmSync(join(dir, socketName), { force: true });
  for (const name of [storeName, "run"]) fs.chownSync(join(dir, name), uid, uid);
  fs.chownSync(dir, 0, uid);
  fs.chmodSync(dir, 0o750);
  const file = join(dir, "config.yml");
  if (readIfExists(file) !== config) fs.writeFileSync(file, config);
  fs.chmodSync(file, 0o644);
  // The user may not be able to reach the binary's path, so it is passed as a file descriptor. The symlink sets the
  // process name.
  if (!fs.readdirSync(dir).includes(binaryName)) fs.symlinkSync("/proc/self/fd/3", join(dir, binaryName));
}
