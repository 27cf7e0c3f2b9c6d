/** The interface of the service managers that run a node in the background: systemd and Trivet's own supervisor. */
import { join } from "node:path";

export interface ServiceManager {
  /** The path of the node's log file, or a command that prints the log. */
  readonly logLocation: string;
  /** Returns whether the manager is running the node or will restart it. */
  isActive(): boolean;
  /** `launcher` is the path of the `trivet` script. Does not wait for the node to start. */
  start(launcher: string): Promise<void>;
  /** Stops the node and disables restarts. Containers keep running. */
  stop(timeoutMs: number): Promise<void>;
  /** Returns the last `count` lines of the node's log. */
  readLog(count: number): string[];
}

/**
 * Implements the restart backoff for both managers. The script cannot move, because installed systemd units refer to
 * its path.
 */
export const superviseScript = join(import.meta.dirname, "../../cli/supervise.sh");
