/** Runs a command to completion during an upgrade: a package installer, or another release's `trivet` script. */
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { startProcess } from "#lib/host/subprocess.ts";

const timeoutMs = 600_000;

/**
 * Resolves with the process's output, or rejects with its error line. The process has its own session and log file, so
 * that neither Ctrl-C nor the caller's exit interrupts it.
 */
export async function runDetached(
  [program = "", ...args]: readonly string[],
  logFile: string,
  environment: NodeJS.ProcessEnv = {},
): Promise<string> {
  const log = openSync(logFile, "w", 0o600);
  const child = await startProcess(program, args, {
    detached: true,
    cwd: "/",
    stdio: ["ignore", log, log],
    env: { ...process.env, ...environment },
    signal: AbortSignal.timeout(timeoutMs),
  }).finally(() => closeSync(log));
  const [code, signal] = (await once(child, "exit")) as [number | null, string | null];
  const output = readFileSync(logFile, "utf8").trim();
  if (code === 0) return output;
  const errorLine = /^(\w*Error\b|dpkg: ).*/m.exec(output)?.[0] ?? output.split("\n").at(-1);
  throw new Error(`${errorLine || `the process exited with ${signal ?? code}`} (full log: ${logFile})`);
}
