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
import { replicatedVolumeController } from "../replication/plan/controller.ts";
import { nodeSupportController } from "../replication/plan/node-support.ts";
import { replicationSetupController } from "../replication/plan/setup.ts";

export const storageControllers: readonly Controller[] = [
  setupController,
  capacityController,
  provisionerController,
  volumeLifecycleController,
  snapshotController,
  replicationSetupController,
  nodeSupportController,
  replicatedVolumeController,
];
