/**
 * The controllers of the `storage` add-on, which provides local PersistentVolumes. They run on the control-plane node
 * that is the elected leader.
 */
import type { Controller } from "#control-plane/controllers/controller.ts";
import { capacityController } from "./capacity.ts";
import { volumeLifecycleController } from "./volume-lifecycle.ts";
import { provisionerController } from "./provisioner.ts";
import { setupController } from "./setup.ts";
import { snapshotController } from "./snapshotter.ts";
import type { LeaderHooks } from "../replication-hooks.ts";

export const storageControllers = (replication: LeaderHooks): Controller[] => [
  setupController,
  capacityController,
  provisionerController(replication),
  volumeLifecycleController(replication),
  snapshotController,
  ...replication.controllers,
];
