/**
 * Lists the migrations of the cluster's datastore. Only append: the position is the number that the datastore records.
 * Several control-plane nodes may run a migration at the same time.
 */
import type { ApiClient } from "#kube/client/types.ts";
import type { DataMigration } from "#lib/async/data-migrations.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { ControlPlaneContext } from "../components/context.ts";

export interface ClusterMigrationContext extends ControlPlaneContext {
  client: ApiClient;
  /** Encrypts and decrypts, unlike `replica.backend`. */
  backend: Backend;
}

/** "start" follows the start of the API server, and precedes the add-ons and controllers. */
export const clusterMigrations: readonly DataMigration<ClusterMigrationContext, "start">[] = [];
