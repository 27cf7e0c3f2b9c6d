/** Defines a connected device, and when two devices give access to the same hardware. */
import type { UsbSelector } from "#kube/kinds/node/host-device.ts";

export interface DeviceNumber {
  type: "b" | "c";
  major: number;
  minor: number;
}

/** A scan lists a device once for each way in which it was found. */
export interface Device {
  /** Is the same after the device returns. DESIGN.md has the formats. */
  id: string;
  /** The path at which the device was found, which may be a symlink. */
  path: string;
  /** The pattern that matched `path`, if any. */
  pattern?: string;
  /** The path of the device node, without symlinks. */
  node: string;
  /** The inode of `node`. A device that takes the name and number of another gets a new inode. */
  inode: number;
  number: DeviceNumber;
  /** The device's directory in sysfs, if it has one. */
  sysPath?: string;
  usb?: UsbSelector & { subsystem: string };
  description?: string;
}

/** A device that may be unplugged. */
export interface DeviceReference {
  id: string;
  device: Device | undefined;
}

export function formatNumber({ type, major, minor }: DeviceNumber): string {
  return `${type} ${major}:${minor}`;
}

/** Returns undefined if the device is unplugged, or if another device claims the same ID. */
export function findDevice(devices: readonly Device[], id: string): Device | undefined {
  const found = devices.filter((each) => each.id === id);
  return new Set(found.map(({ number }) => formatNumber(number))).size === 1 ? found[0] : undefined;
}

/** Besides equal devices, a disk overlaps with its partitions, and a whole USB device with its serial ports. */
export function overlaps(a: DeviceReference, b: DeviceReference): boolean {
  if (isNested(a.id, b.id)) return true;
  if (!a.device || !b.device) return false;
  return (
    formatNumber(a.device.number) === formatNumber(b.device.number) ||
    isNested(a.device.sysPath, b.device.sysPath)
  );
}

function isNested(a: string | undefined, b: string | undefined): boolean {
  return a !== undefined && b !== undefined && (`${a}/`.startsWith(`${b}/`) || b.startsWith(`${a}/`));
}
