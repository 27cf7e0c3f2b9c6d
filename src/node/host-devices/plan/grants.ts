/**
 * A grant gives a container one device. It needs no HostDevice once it is made, and is stored as an annotation: in the
 * device manager's checkpoint, and on each instance of the container.
 */
import * as v from "valibot";
import { hostDevicePrefix, isHostDeviceResource } from "#kube/kinds/node/host-device.ts";
import type { HostDevice } from "#kube/kinds/node/host-device.ts";
import { parseJson } from "#lib/base/validate.ts";
import { findDevice, overlaps } from "./device.ts";
import type { Device, DeviceNumber } from "./device.ts";

const grantSchema = v.object({
  /** The device's ID. */
  id: v.string(),
  /** The unit that the device manager allocates. A shared device has several. */
  slot: v.string(),
  /** Where to look for a device that is not on USB. */
  hostPath: v.exactOptional(v.string()),
  containerPath: v.string(),
  isShared: v.boolean(),
});
type Grant = v.InferOutput<typeof grantSchema>;

export interface Holding extends Grant {
  podUid: string;
  resource: string;
}

/** A device node in a container. */
export interface ContainerNode extends DeviceNumber {
  path: string;
}

export interface Assignment {
  holding: Holding;
  device: Device;
}

/** Returns the annotations that grant the devices to one container. */
export function grantAnnotations(
  { metadata, spec }: HostDevice,
  slots: readonly { slot: string; device: Device }[],
): Record<string, string> {
  const grants = slots.map(({ slot, device }, index): Grant => {
    const path = spec.containerPath ?? (spec.usb && `/dev/${metadata.name}`);
    return {
      id: device.id,
      slot,
      ...(!device.usb && { hostPath: device.path }),
      containerPath: path === undefined ? device.path : index === 0 ? path : `${path}-${index}`,
      isShared: (spec.maxPods ?? 1) > 1,
    };
  });
  return { [hostDevicePrefix + metadata.name]: JSON.stringify(grants) };
}

export function holdingsIn(podUid: string, annotations: Readonly<Record<string, string>>): Holding[] {
  return Object.entries(annotations)
    .filter(([resource]) => isHostDeviceResource(resource))
    .flatMap(([resource, text]) =>
      parseJson(v.array(grantSchema), text, `the grant of ${resource}`).map((grant) => ({
        ...grant,
        podUid,
        resource,
      })),
    );
}

/**
 * Returns the device that the holder may open now, or the reason why there is none. `running` has the holdings of all
 * running containers.
 */
export function resolveHolding(
  holding: Holding,
  running: readonly Holding[],
  devices: readonly Device[],
): Device | string {
  const device = findDevice(devices, holding.id);
  if (device === undefined)
    return devices.some(({ id }) => id === holding.id) ? ambiguous : "is not connected";
  const isContested = running.some(
    (other) =>
      other.podUid !== holding.podUid &&
      !(other.isShared && holding.isShared && other.resource === holding.resource) &&
      overlaps({ id: holding.id, device }, { id: other.id, device: findDevice(devices, other.id) }),
  );
  return isContested ? "is in use by another pod" : device;
}

export const ambiguous = "cannot be told apart from another connected device";

/** libusb derives the path of a whole USB device from sysfs, so that device also appears at its path on the host. */
export function containerNodesOf(assignments: readonly Assignment[]): ContainerNode[] {
  return assignments.flatMap(({ holding, device }) => {
    const paths = new Set([holding.containerPath, ...(device.usb?.subsystem === "usb" ? [device.node] : [])]);
    return Array.from(paths, (path) => ({ path, ...device.number }));
  });
}
