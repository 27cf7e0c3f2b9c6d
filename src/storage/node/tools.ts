/** The host's programs that work on volumes. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { findProgram, programDirectories } from "#client/host-paths.ts";

export interface ToolOptions {
  /**
   * A directory to lock meanwhile. A program outlives a node that is killed, and the next one must not mount what it
   * still checks or copies.
   */
  lock?: string;
  /** It takes as long as the volume is large. */
  isLong?: boolean;
  /** Besides 0. */
  goodCodes?: readonly number[];
}

export interface Tools {
  has(program: string): boolean;
  /** Resolves with the output. Rejects with the program's own complaint. */
  run(argv: readonly string[], options?: ToolOptions): Promise<string>;
}

const secondsMax = { short: 120, long: 86_400 };
const timedOut = 124;
const packages: Readonly<Record<string, string>> = {
  lvm: "lvm2",
  "mkfs.ext4": "e2fsprogs",
  "mkfs.xfs": "xfsprogs",
};

export const hostTools: Tools = {
  has: (program) => findProgram(program) !== undefined,

  async run(argv, { lock, isLong, goodCodes = [] } = {}) {
    const seconds = String(isLong ? secondsMax.long : secondsMax.short);
    const locking = lock === undefined ? [] : ["flock", "--no-fork", lock];
    const env = { PATH: programDirectories().join(":"), LC_ALL: "C", LVM_SUPPRESS_FD_WARNINGS: "1" };
    try {
      const words = ["--kill-after=10", seconds, ...locking, ...argv];
      return (await promisify(execFile)("timeout", words, { env, maxBuffer: 16 << 20 })).stdout.trim();
    } catch (cause) {
      const { code, stdout = "", stderr = "" } = cause as { code?: number; stdout?: string; stderr?: string };
      if (code !== undefined && goodCodes.includes(code)) return stdout.trim();
      const said = (stderr.trim() || stdout.trim())
        .split("\n")
        .slice(-3)
        .map((line) => line.trim());
      const why = code === timedOut ? `no end within ${seconds} s` : said.join("; ") || `ended with ${code}`;
      throw new Error(why.startsWith(argv[0]!) ? why : `${argv[0]}: ${why}`, { cause });
    }
  },
};

/** Undefined where it is installed. */
export function lackOf(tools: Tools, program: string): string | undefined {
  return tools.has(program)
    ? undefined
    : `${program} is not installed (package ${packages[program] ?? "mount"})`;
}
