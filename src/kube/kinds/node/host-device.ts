/** The HostDevice resource, with which an administrator offers the nodes' devices to pods. */
import type { Identified, Resource } from "../object.ts";

export const hostDevices: Resource<HostDevice> = {
  group: "devices.trivet.dev",
  version: "v1",
  plural: "hostdevices",
  kind: "HostDevice",
  namespaced: false,
};

/** The leader sets this annotation on each Node while the add-on is enabled, so that no node has to watch for that. */
export const devicesAddonAnnotation = "trivet.dev/devices";

/** A pod requests the devices of the HostDevice NAME as the extended resource with this prefix and NAME. */
export const hostDevicePrefix = `${hostDevices.group}/`;

export interface HostDevice extends Identified {
  spec: HostDeviceSpec;
}

/** Has either `usb` or `paths`. */
export interface HostDeviceSpec {
  usb?: UsbSelector;
  paths?: string[];
  nodes?: string[];
  containerPath?: string;
  maxPods?: number;
}

export interface UsbSelector {
  vendor: string;
  product: string;
  serial?: string;
  /** Default: `tty`. */
  subsystem?: string;
  interface?: number;
  index?: number;
}

export function isHostDeviceResource(name: string): boolean {
  return name.startsWith(hostDevicePrefix);
}

export function selectsUsb({ subsystem = "tty", ...wanted }: UsbSelector, actual: UsbSelector): boolean {
  const fields = ["vendor", "product", "serial", "interface", "index"] as const;
  return (
    subsystem === actual.subsystem &&
    fields.every((field) => wanted[field] === undefined || wanted[field] === actual[field])
  );
}
