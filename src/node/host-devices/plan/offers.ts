/** Decides which resource offers which device. No hardware is offered by two resources, or twice by one. */
import { hostDevicePrefix, selectsUsb } from "#kube/kinds/node/host-device.ts";
import type { HostDevice } from "#kube/kinds/node/host-device.ts";
import { findDevice, overlaps } from "./device.ts";
import type { Device, DeviceReference } from "./device.ts";
import type { Holding } from "./grants.ts";

/** One unit of a resource's capacity, which may be allocated already. */
export interface Offer extends DeviceReference {
  resource: string;
  slot: string;
  isShared: boolean;
}

/** A device stays with the resource through which a pod holds it. Otherwise the oldest HostDevice that selects it wins. */
export function planOffers(
  declarations: readonly HostDevice[],
  devices: readonly Device[],
  holdings: readonly Holding[],
): Offer[] {
  const offers = new Map<string, Offer>();
  const add = (offer: Offer): Offer => offers.getOrInsert(`${offer.resource} ${offer.slot}`, offer);
  for (const { resource, slot, id, isShared } of holdings)
    add({ resource, slot, id, isShared, device: findDevice(devices, id) });
  for (const declaration of declarations.toSorted(byAge)) {
    const resource = hostDevicePrefix + declaration.metadata.name;
    const { maxPods = 1 } = declaration.spec;
    const isShared = maxPods > 1;
    for (const device of selectedBy(declaration, devices)) {
      const { id } = device;
      const isSibling = (other: Offer): boolean =>
        isShared && other.isShared && other.resource === resource && other.id === id;
      if (offers.values().some((other) => overlaps(other, { id, device }) && !isSibling(other))) continue;
      for (let index = 0; index < maxPods; index++)
        add({ resource, slot: index === 0 ? id : `${id}#${index}`, id, isShared, device });
    }
  }
  return [...offers.values()];
}

export function selectedBy({ spec }: HostDevice, devices: readonly Device[]): Device[] {
  const isSelected = ({ usb, pattern }: Device): boolean =>
    spec.usb ? usb !== undefined && selectsUsb(spec.usb, usb) : (spec.paths ?? []).includes(pattern ?? "");
  return devices.filter((each) => isSelected(each) && findDevice(devices, each.id) !== undefined);
}

function byAge({ metadata: a }: HostDevice, { metadata: b }: HostDevice): number {
  return `${a.creationTimestamp} ${a.name}` < `${b.creationTimestamp} ${b.name}` ? -1 : 1;
}
