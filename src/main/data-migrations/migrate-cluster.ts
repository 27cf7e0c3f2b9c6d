/** Starts the migrations of the cluster, whose number the datastore records. A backup therefore includes the number. */
import * as v from "valibot";
import { readStored, updateStored } from "#cluster/state/stored-json.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { DataMigrations } from "#lib/async/data-migrations.ts";
import { retry } from "#lib/async/wait.ts";
import { errorMessage, FatalError } from "#lib/base/errors.ts";
import { clusterMigrations } from "./cluster.ts";
import type { ClusterMigrationContext } from "./cluster.ts";

type ClusterMigrations = DataMigrations<ClusterMigrationContext, "start">;

const key = "/trivet/migrations";

/**
 * Runs the stage "start" until it succeeds, so that the API stays available to remove the cause of a failure. Throws
 * FatalError for a newer release's data.
 */
export function migrateCluster(context: ClusterMigrationContext): Promise<ClusterMigrations> {
  function retryOn(error: unknown): boolean {
    if (error instanceof FatalError) return false;
    context.logger.warn("failed to migrate the cluster's data; retrying", { error: errorMessage(error) });
    return true;
  }
  const intervalMs = { initialMs: 200, maxMs: 15_000 };
  return retry(() => runStart(context), { timeoutMs: Infinity, intervalMs, retryOn });
}

async function runStart(context: ClusterMigrationContext): Promise<ClusterMigrations> {
  const { backend } = context.replica;
  const read = () => readStored(backend, key, v.number());
  // Another node may be further ahead.
  const record = (finished: number) =>
    updateStored(backend, key, v.number(), (current = 0) => Math.max(current, finished));
  let finished = await read();
  if (finished === undefined && (await isNewCluster(context)))
    await record((finished = clusterMigrations.length));
  const migrations = new DataMigrations(clusterMigrations, {
    subject: "the cluster",
    finished: finished ?? 0,
    record,
    context: () => context,
    logger: context.logger,
  });
  await migrations.run("start");
  return migrations;
}

/** A node that has joined has a `grant`. An external datastore may already contain an older cluster. */
async function isNewCluster({ identity, client }: ClusterMigrationContext): Promise<boolean> {
  if (identity.state !== "creating" || identity.grant !== undefined) return false;
  return (await client.list(nodes, { limit: 1 })).items.length === 0;
}
