/** Runs the host's storage tools, such as mkfs, mount and lvm, with a timeout and an optional lock. */
import { findExecutable } from "#lib/host/paths.ts";
import { packageOf } from "#lib/host/programs.ts";
import { combinedOutput, ignoringStatus, runTool } from "#node/volumes/tools.ts";
import { ProcessError, describeExit } from "#lib/host/subprocess.ts";

export interface ToolOptions {
  /**
   * A directory to flock while the command runs. The command outlives a killed node process, and the next process must
   * not mount a volume that is still being checked or copied.
   */
  lock?: string;
  /** Selects the long timeout, for commands whose duration depends on the volume's size. */
  isLong?: boolean;
  /** Exit codes other than 0 that count as success. The output is then empty. */
  okExitCodes?: readonly number[];
}

export interface Tools {
  has(tool: string): boolean;
  /** Resolves with the output. Rejects with the command's error message. */
  run(argv: readonly string[], options?: ToolOptions): Promise<string>;
}

const timeoutSeconds = { short: 120, long: 86_400 };
const killAfterSeconds = 10;
const timeoutExitCode = 124;

export const hostTools: Tools = {
  has: (tool) => findExecutable(tool) !== undefined,

  async run(argv, { lock, isLong, okExitCodes = [] } = {}) {
    const seconds = isLong ? timeoutSeconds.long : timeoutSeconds.short;
    const locking = lock === undefined ? [] : ["flock", "--no-fork", lock];
    // timeout(1) ensures that the lock is released even if the node process has died.
    const args = [`--kill-after=${killAfterSeconds}`, String(seconds), ...locking, ...argv];
    const timeoutMs = (seconds + 2 * killAfterSeconds) * 1000;
    try {
      const running = runTool("timeout", args, { timeoutMs, env: { LVM_SUPPRESS_FD_WARNINGS: "1" } });
      return (await running.catch(ignoringStatus(...okExitCodes)))?.trim() ?? "";
    } catch (cause) {
      if (!(cause instanceof ProcessError)) throw cause;
      const reason =
        cause.result.exitCode === timeoutExitCode ? `timed out after ${seconds} s` : errorOutputOf(cause);
      throw new Error(reason.startsWith(argv[0]!) ? reason : `${argv[0]}: ${reason}`, { cause });
    }
  },
};

function errorOutputOf(error: ProcessError): string {
  const lastLines = combinedOutput(error).trim().split("\n").slice(-3);
  return lastLines.map((line) => line.trim()).join("; ") || describeExit(error.result);
}

/** Without `--data`, the sync of uutils ignores the path, flushes every file system and reports no error. */
export function flushCommand(fileOrDevice: string): string[] {
  return ["sync", "--data", fileOrDevice];
}

/** Keeps a copy out of the page cache. Direct I/O fails with the dd of uutils 0.8, which does not align its buffer. */
export const uncachedReadFlags = ["bs=4M", "iflag=nocache,fullblock", "status=none"];

/** Returns an error message if the tool is not installed. */
export function checkInstalled(tools: Tools, tool: string): string | undefined {
  return tools.has(tool)
    ? undefined
    : `${tool} is not installed (package ${packageOf(tool)?.debian[0] ?? tool})`;
}
