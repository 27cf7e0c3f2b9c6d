/** The controller that tells each node whether the `devices` add-on is enabled. */
import { devicesAddonAnnotation } from "#kube/kinds/node/host-device.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { configMaps, nodes } from "#kube/kinds/resources.ts";
import { isAddonEnabled, isAddonsConfigChange } from "../addons.ts";
import { ignoreNotFound, keyOf, on, patch, self } from "../controller.ts";
import type { Controller } from "../controller.ts";

export const devicesAddonController: Controller = {
  name: "devices-addon",
  triggers: [
    on(configMaps, (_changed, view) => view.list(nodes).map(keyOf), isAddonsConfigChange),
    on(nodes, self, (node, old) => old === undefined || isAnnotated(node) !== isAnnotated(old)),
  ],
  writes: [nodes],
  *plan(view, name) {
    const node = view.get(nodes, undefined, name);
    const isEnabled = isAddonEnabled(view, "devices");
    if (node === undefined || isAnnotated(node) === isEnabled) return;
    const annotations = { [devicesAddonAnnotation]: isEnabled ? "enabled" : null };
    yield* ignoreNotFound(patch(nodes, node, "merge", { metadata: { annotations } }));
  },
};

function isAnnotated(node: KubeObject | undefined): boolean {
  return node?.metadata.annotations?.[devicesAddonAnnotation] !== undefined;
}
