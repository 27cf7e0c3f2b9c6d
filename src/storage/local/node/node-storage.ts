/**
 * The node side of the `storage` add-on, which provides local PersistentVolumes: the volume store, the handler of the
 * storage controllers' RPCs, and the kubelet's volume plugin. `on-demand.ts` loads it when it is first needed.
 */
import type { VolumeContext } from "#node/volumes/context.ts";
import type { VolumePlugin } from "#node/volumes/plugin.ts";
import { StorageCallHandler } from "./call-handler.ts";
import { localPlugin } from "./plugin.ts";
import { VolumeStore } from "./store.ts";
import type { StoreOptions } from "./store.ts";
import type { NodeReplication, ReplicationOptions } from "../replication/node/node-replication.ts";
import { sharedPlugin } from "../replication/sharing/plugin.ts";
import { hasRecords, runDirectoryOf } from "../replication/sharing/run-directory.ts";

export interface NodeStorage {
  store: VolumeStore;
  handleCall(call: string, request: unknown): Promise<unknown>;
  plugins(context: VolumeContext): VolumePlugin[];
  freeDisk(directory: string): Promise<boolean>;
  close(): Promise<void>;
}

export async function startNodeStorage(options: StoreOptions & ReplicationOptions): Promise<NodeStorage> {
  let loading: Promise<NodeReplication> | undefined;
  async function loadReplication(): Promise<NodeReplication> {
    const { NodeReplication } = await import("../replication/node/node-replication.ts");
    const loaded = new NodeReplication({ ...options, store });
    await loaded.start();
    return loaded;
  }
  const replication = (): Promise<NodeReplication> => (loading ??= loadReplication());
  const store = new VolumeStore({
    ...options,
    resizeCopy: async (volume) => (await replication()).resize(volume),
  });
  await store.start();
  store.trash.startSweeping();
  if ((await store.list()).some(({ isCopy }) => isCopy)) await replication();
  const sharing = async () => (await replication()).sharing();
  if (hasRecords(runDirectoryOf(options.packageDir))) (await sharing()).activate();
  const handler = new StorageCallHandler(store, options.clock, replication);
  return {
    store,
    handleCall: (call, request) => handler.handle(call, request),
    freeDisk: (directory) => store.trash.purgeOldest({ directory }, "the node is low on disk space"),
    plugins: (context) => [
      sharedPlugin(sharing, context),
      localPlugin(store, { load: replication, ifLoaded: () => loading }, context),
    ],
    close: async () => (await loading)?.close(),
  };
}
