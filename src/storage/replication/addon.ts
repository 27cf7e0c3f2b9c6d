/** Checks the nodes before `replicated-storage` is enabled. The leader's controllers and the nodes do its work. */
import type { ApiClient } from "#kube/client/types.ts";
import type { AddonServer } from "#addons/manager/addon.ts";

export function replicatedStorageAddon(client: ApiClient): AddonServer {
  let unusableNodes: string[] = [];
  return {
    nextSteps: () => unusableNodes.map((cause) => `warning: ${cause}`),
    async prepare() {
      unusableNodes = await (await import("./preflight.ts")).requireDrbd(client);
    },
  };
}
