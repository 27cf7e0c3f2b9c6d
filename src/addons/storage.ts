/** The add-on `storage` is a switch alone: the leader's controllers (`storage/plan`) follow it. */
import { storageAddonName } from "#base/node-addons.ts";
import { defineAddon } from "./addon.ts";

export const storageAddon = defineAddon({
  name: storageAddonName,
  description: "Makes volumes for claims on the node of their pod: the StorageClass local",
  requires: [],
  objects: [],
  nextSteps: () => ['Claims get their volumes from the StorageClass "local": kubectl get storageclass'],
  whenDisabled:
    "No new volumes are made. Those that exist stay with their data, and go on working: kubectl get pv",
  start: () => Promise.resolve({ close: () => Promise.resolve() }),
});
