/**
 * The context that `main` passes to every command: output, the installed release, and the function that runs a node.
 */
import type { AddonChecks } from "#addons/readiness/blockers.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { Settings } from "#ops/config/settings.ts";

export interface ServeOptions {
  dataDir: string;
  components: readonly string[];
  /**
   * The API server port, or 0 for any free port. Used only with `--components api`, which runs just the API server and
   * the datastore.
   */
  port?: number;
  /** If false, a data directory without a node is an error. */
  create?: boolean;
  /** Except for `etcd-api`, these apply only if the data directory has no node, so that `serve` creates a cluster. */
  settings: Settings;
}

export interface CommandContext extends OperationContext, AddonChecks {
  /** Runs the node in the foreground. It is injected, because `cli` may not import `main`. */
  serve(options: ServeOptions): Promise<void>;
  /** Writes to standard output. */
  print(text: string): void;
}
