/**
 * Cleanup hooks for commands such as `trivet reset`. They stop the ingress proxy and unmount local volumes, both of
 * which outlive the node's process.
 */
import type { AddonTeardown } from "#ops/reset/stop-pods.ts";

export const addonTeardown: AddonTeardown = {
  stopProxy: async (directory) => (await import("#ingress/node/processes.ts")).stopProxy(directory),
  thawVolumes: async (dataDir) => (await import("#storage/local/node/removal.ts")).thawVolumes(dataDir),
  stopSharedVolumes: async (dataDir) =>
    (await import("#storage/replication/node/shut-down.ts")).shutDownSharing(dataDir),
  async closeVolumes(dataDir) {
    await (await import("#storage/replication/node/shut-down.ts")).shutDownCopies(dataDir);
    await (await import("#storage/local/node/removal.ts")).closeVolumes(dataDir);
  },
};
