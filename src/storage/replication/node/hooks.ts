/** Replication's part in a node's local storage. It loads `node-replication.ts` only once a volume or a call needs it. */
import type { JsonObject } from "#lib/base/json.ts";
import { validate } from "#lib/base/validate.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import {
  parseId,
  parseKeepFor,
  parseNewVolume,
  parseRequestPlacement,
} from "#storage/local/node/call-handler.ts";
import type { ReplicationService } from "#storage/local/node/node-storage.ts";
import type { VolumeStore } from "#storage/local/node/store.ts";
import { copyTemplateSchema } from "#storage/local/plan/calls.ts";
import { sharedPlugin } from "../sharing/plugin.ts";
import { hasRecords, runDirectoryOf } from "../sharing/run-directory.ts";
import type { NodeReplication, ReplicationOptions } from "./node-replication.ts";

const ownCalls: Record<string, (node: NodeReplication, request: JsonObject) => Promise<unknown>> = {
  prepareReplication: (node) => node.prepare(),
  checkReplicable: (node, request) => node.checkReplicable(parseId(request)),
  replicate: (node, request) =>
    node.replicate({ id: parseId(request), epoch: Number(request["epoch"]) || 1 }),
  unreplicate: (node, request) => node.unreplicate(parseId(request)),
  describeCopy: (node, request) => node.describeCopy(parseId(request)),
  removeCopy: (node, request) => node.remove(parseId(request)),
  hasSharedMount: async (node, request) => (await node.sharing()).hasMount(parseId(request)),
  createCopy: (node, request) =>
    node.createCopy({
      id: parseId(request),
      placement: parseRequestPlacement(request),
      template: validate(copyTemplateSchema, request["template"], "copy template"),
    }),
};

export function nodeHooks(options: ReplicationOptions): ReplicationService {
  let store: VolumeStore;
  let node: NodeReplication | undefined;
  async function load(): Promise<NodeReplication> {
    const { NodeReplication } = await import("./node-replication.ts");
    return (node ??= new NodeReplication(options, store));
  }
  const sharing = async () => (await load()).sharing();
  return {
    async start(startedStore) {
      store = startedStore;
      if ((await store.list()).some(({ isCopy }) => isCopy)) await (await load()).loadCopies();
      if (hasRecords(runDirectoryOf(options.packageDir))) (await sharing()).activate();
    },

    async handleCall(call, request, next) {
      if (Object.hasOwn(ownCalls, call)) return ownCalls[call]!(await load(), request);
      if (call === "room" && parseRequestPlacement(request).replicas) await (await load()).prepare();
      if (call === "create" && parseRequestPlacement(request).replicas)
        return (await load()).create(parseNewVolume(request));
      // The trash holds only local volumes, so a copy whose data is to be kept remains as an orphan.
      if (call === "remove" && (await store.inspect(parseId(request)))?.isCopy)
        return parseKeepFor(request) > 0 ? null : (await load()).remove(parseId(request));
      return next();
    },

    async beforeMount(id, persistentVolume) {
      if (isReplicated(persistentVolume) || node?.hasCopy(id)) await (await load()).waitUntilServing(id);
    },

    onMountChange: (id) => node?.refresh(id),
    deviceOf: ({ id }) => node?.servingDeviceOf(id),
    growDevice: async (volume, imageBytes) => (await load()).growDevice(volume, imageBytes),
    plugin: (context) => sharedPlugin(sharing, context),
    close: async () => node?.close(),
  };
}
