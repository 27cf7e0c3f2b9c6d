/** The variables that say how this machine reaches the world: proxies and mirrors. */
import { readFileSync } from "node:fs";
import { parseEnv } from "node:util";

/** Those of the process, over those of the node's environment file: sudo passes no proxy on. */
export function machineEnvironment(): NodeJS.ProcessEnv {
  try {
    return { ...parseEnv(readFileSync("/etc/default/trivet", "utf8")), ...process.env };
  } catch (error) {
    if (["ENOENT", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return process.env;
    throw error;
  }
}
