/** Connects the `devices` add-on to the kubelet's runtime and device manager. */
import { join } from "node:path";
import { HostDevices } from "#node/host-devices/manager.ts";
import type { ResourceManagers } from "#node/resource-managers/resource-managers.ts";
import { podUidLabel } from "../cri/labels.ts";
import type { HardwareHost } from "./hardware-host.ts";

export function startHostDevices(host: HardwareHost, managers: ResourceManagers): HostDevices {
  const { client, clock, logger, nodeName, paths, runtime } = host;
  return new HostDevices({
    client,
    clock,
    logger,
    nodeName,
    runtime,
    sessionFile: join(paths.dataDir, "device-guards"),
    isEnabled: () => host.hasDevicesAddon(),
    allocations: () =>
      [...managers.holders].flatMap((podUid) =>
        managers.allocations
          .of(podUid)
          .flatMap(({ devices }) => Object.values(devices))
          .map(({ access }) => ({ podUid, annotations: access.annotations })),
      ),
    async containers() {
      return (await runtime.listContainers()).flatMap(({ id, state, labels, annotations }) => {
        const podUid = labels[podUidLabel] ?? "";
        // A terminated pod can leave a container that was created, and will never start.
        const isLive =
          state === "CONTAINER_CREATED" ? managers.holders.has(podUid) : state !== "CONTAINER_EXITED";
        return isLive ? [{ id, podUid, annotations }] : [];
      });
    },
    podName(uid) {
      const { metadata } = host.pods().find((pod) => pod.metadata.uid === uid) ?? {};
      return metadata ? `${metadata.namespace}/${metadata.name}` : "(terminating)";
    },
    offer: (resources) => managers.resources.setBuiltIn(resources),
  });
}
