/** Lists the migrations of a node's data directory. Only append: the position is the number that node.json records. */
import type { NodeIdentity } from "#cluster/state/identity.ts";
import type { DataMigration } from "#lib/async/data-migrations.ts";
import type { Logger } from "#lib/base/ports.ts";

export interface NodeMigrationContext {
  dataDir: string;
  identity: NodeIdentity;
  logger: Logger;
}

/** "start" precedes all components, on every role. "containerd" follows the start of containerd, and precedes the kubelet. */
export type NodeStage = "start" | "containerd";

export const nodeMigrations: readonly DataMigration<NodeMigrationContext, NodeStage>[] = [];
