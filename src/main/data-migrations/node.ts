/** Lists the migrations of a node's data directory. Only append: the position is the number that node.json records. */
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import type { DataMigration } from "#lib/async/data-migrations.ts";
import type { Logger } from "#lib/base/ports.ts";

export interface NodeMigrationContext {
  dataDir: string;
  identity: NodeIdentity;
  logger: Logger;
}

/** "start" precedes all components, on every role. "containerd" follows the start of containerd, and precedes the kubelet. */
export type NodeStage = "start" | "containerd";

export const nodeMigrations: readonly DataMigration<NodeMigrationContext, NodeStage>[] = [
  {
    name: "record the containerd in use",
    stage: "start",
    run: async ({ dataDir }) =>
      (await import("#node/kubelet/containerd/choice-migration.ts")).recordEarlierChoice(
        nodePaths(dataDir).containerd,
      ),
  },
  {
    name: "qualify short image names",
    stage: "containerd",
    run: async ({ dataDir, logger }) =>
      (await import("#node/kubelet/images/short-names-migration.ts")).qualifyShortNames(
        nodePaths(dataDir),
        logger,
      ),
  },
  {
    name: "move the ingress proxy's keys off the disk",
    stage: "start",
    run: async ({ dataDir, logger }) =>
      (await import("#ingress/node/secret-files-migration.ts")).moveSecretFiles(
        nodePaths(dataDir).ingress,
        logger,
      ),
  },
  {
    name: "seal the objects of an unfinished migration from another cluster",
    stage: "final",
    run: async ({ dataDir }) => (await import("#migration/run/seal-migration.ts")).resealSnapshot(dataDir),
  },
  {
    name: "stop the group's script from printing the administrator's kubeconfig",
    stage: "start",
    run: async () => (await import("#release/tools/group-script-migration.ts")).removeKubeconfigShortcut(),
  },
];
