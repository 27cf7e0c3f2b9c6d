/** Defines what the code for devices, CPUs and memory nodes needs from the kubelet. */
import type { Client } from "#kube/client/types.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { LiveSettings } from "#node/config/settings.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import type { Machine } from "../node/machine.ts";
import type { AgentPaths } from "../paths.ts";
import type { Pod } from "../types.ts";

export interface HardwareHost {
  client: Client;
  clock: Clock;
  logger: Logger;
  paths: AgentPaths;
  hasStandardLayout: boolean;
  runtime: RuntimeClient;
  settings: LiveSettings;
  nodeName: string;
  machine: Machine;
  /** Returns the pods that are admitted and have not terminated. */
  pods(): Pod[];
  /** Undefined until the Node has been read. */
  hasDevicesAddon(): boolean | undefined;
  /** Called when device capacity changes, so that the Node status is updated. */
  onAmounts(): void;
  /** Called when the health of a pod's devices may have changed, so that the pod status is updated. */
  onHealth(uid: string): void;
  /** Called when a DRA driver registers, so that pods waiting for it can continue. */
  onDriver(): void;
}
