/** Proposes the HostDevice for a connected device. */
import { hostDevices, selectsUsb } from "#kube/kinds/node/host-device.ts";
import type { HostDeviceSpec, UsbSelector } from "#kube/kinds/node/host-device.ts";
import { apiVersionOf } from "#kube/kinds/object.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { NodeDevice } from "./inventory.ts";

/** `all` has the devices of every node. The declaration selects no other of them. */
export function declarationOf(device: NodeDevice, all: readonly NodeDevice[], name: string): KubeObject {
  const { kind } = hostDevices;
  return { apiVersion: apiVersionOf(hostDevices), kind, metadata: { name }, spec: specOf(device, all) };
}

/** Returns a valid name that is not in `taken`. */
export function nameFor({ description, path }: NodeDevice, taken: ReadonlySet<string>): string {
  const slug = (text = ""): string =>
    [...new Set(text.toLowerCase().match(/[a-z0-9]+/g))].join("-").slice(0, 50).replace(/-$/, "");
  const base = slug(description) || slug(path.slice("/dev".length)) || "device";
  let name = base;
  for (let number = 2; taken.has(name); number++) name = `${base}-${number}`;
  return name;
}

function specOf(device: NodeDevice, all: readonly NodeDevice[]): HostDeviceSpec {
  const nodes = [device.node];
  for (const usb of device.usb ? selectorsOf(device.usb) : []) {
    const others = all.filter((each) => each !== device && each.usb && selectsUsb(usb, each.usb));
    if (others.length === 0) return { usb };
    if (others.every(({ node }) => node !== device.node)) return { usb, nodes };
  }
  return { paths: [device.path], nodes };
}

/** Returns the device's selectors, from the shortest to the most specific. */
function selectorsOf({ subsystem, interface: number, index, ...identity }: UsbSelector): UsbSelector[] {
  const shortest = { ...identity, ...(subsystem !== undefined && subsystem !== "tty" && { subsystem }) };
  if (number === undefined || index === undefined) return [shortest];
  return [shortest, { ...shortest, interface: number }, { ...shortest, interface: number, index }];
}
