/** Starts the migrations of a node's data directory, whose number node.json records. */
import { existsSync } from "node:fs";
import { readIdentity, writeIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { DataMigrations } from "#lib/async/data-migrations.ts";
import type { Logger } from "#lib/base/ports.ts";
import { retryOnFullDisk } from "#lib/host/disk-space.ts";
import { nodeMigrations } from "./node.ts";
import type { NodeMigrationContext, NodeStage } from "./node.ts";

export type NodeMigrations = DataMigrations<NodeMigrationContext, NodeStage>;

/** Throws FatalError if a newer release has migrated the data directory. */
export function openNodeMigrations(dataDir: string, logger: Logger): NodeMigrations {
  const identity = (): NodeIdentity => readIdentity(dataDir)!;
  const record = (migrations: number): void => writeIdentity(dataDir, { ...identity(), migrations });
  const { state, migrations } = identity();
  // `reset --keep-volumes` leaves the volumes of an earlier release to the next node.
  const isNew = migrations === undefined && state === "creating" && !existsSync(nodePaths(dataDir).storage);
  if (isNew) record(nodeMigrations.length);
  return new DataMigrations(nodeMigrations, {
    subject: dataDir,
    finished: identity().migrations ?? 0,
    record: async (finished) => record(finished),
    context: () => ({ dataDir, identity: identity(), logger }),
    logger,
  });
}

/** Runs the stage "start". Returns the identity, which a migration may have changed. */
export async function migrateNode(
  node: NodeMigrationContext & { migrations: NodeMigrations },
): Promise<NodeIdentity> {
  if (node.migrations.isFinished) return node.identity;
  await retryOnFullDisk("migrate the data directory", node, () => node.migrations.run("start"));
  return readIdentity(node.dataDir)!;
}
