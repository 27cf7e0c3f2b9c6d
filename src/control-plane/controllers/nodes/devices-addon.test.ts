import assert from "node:assert/strict";
import { test } from "node:test";
import { addonsName, enabledValue, settingsNamespace } from "#kube/contracts/settings.ts";
import { devicesAddonAnnotation } from "#kube/kinds/node/host-device.ts";
import { configMaps, nodes } from "#kube/kinds/resources.ts";
import { World } from "../transcript.test-support.ts";
import { devicesAddonController } from "./devices-addon.ts";

test("writes to a Node only if its annotation differs from the state of the add-on", () => {
  for (const isEnabled of [false, true])
    for (const isAnnotated of [false, true]) {
      const world = new World();
      const data = isEnabled ? { devices: enabledValue } : {};
      const annotations = isAnnotated ? { [devicesAddonAnnotation]: "enabled" } : {};
      world.put(configMaps, { metadata: { namespace: settingsNamespace, name: addonsName }, data });
      world.put(nodes, { metadata: { name: "a", annotations } });
      assert.equal(world.run(devicesAddonController, "a").length, isEnabled === isAnnotated ? 0 : 1);
    }
});
