/**
 * The context that `main` passes to every command: output, the installed release, and the function that runs a node.
 */
import type { AddonChecks } from "#addons/readiness/obstacles.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { RangeOptions } from "#cluster/state/ranges.ts";
import type { DatastoreFlags } from "#ops/setup/datastore.ts";

export interface ServeOptions {
  dataDir: string;
  components: readonly string[];
  /**
   * The API server port, or 0 for any free port. Used only with `--components api`, which runs just the API server and
   * the datastore.
   */
  port?: number;
  /** The address ranges of a new cluster. */
  ranges?: RangeOptions;
  /** Serves an etcd-compatible API for the datastore. The value is a port, or true for the default port. */
  etcdApi?: string | true;
  external?: DatastoreFlags;
  /** If false, a data directory without a node is an error. */
  create?: boolean;
  /**
   * This field and the following ones apply only if the data directory has no node, so that `serve` creates a cluster.
   */
  name?: string;
  address?: string;
  failureDomain?: string;
  /** Defaults to 3. */
  voters?: number;
  /** The unparsed value of `--pod-failover`: the time from a node's failure until its pods run elsewhere. */
  podFailover?: string;
  wireguard?: boolean | undefined;
}

export interface CommandContext extends OperationContext, AddonChecks {
  /** Runs the node in the foreground. It is injected, because `cli` may not import `main`. */
  serve(options: ServeOptions): Promise<void>;
  /** Writes to standard output. */
  print(text: string): void;
}
