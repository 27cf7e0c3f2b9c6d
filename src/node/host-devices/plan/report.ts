/** Describes a node's devices for `trivet devices`. */
import type { ReportedDevice } from "#kube/contracts/device-report.ts";
import { hostDevicePrefix } from "#kube/kinds/node/host-device.ts";
import { findDevice, formatNumber, overlaps } from "./device.ts";
import type { Device } from "./device.ts";
import { ambiguous } from "./grants.ts";
import type { Holding } from "./grants.ts";
import type { Offer } from "./offers.ts";

/** The devices that a report lists without a HostDevice, besides those on USB. */
export const commonPatterns = [
  "/dev/ttyAMA*",
  "/dev/ttyS0",
  "/dev/dri/renderD*",
  "/dev/video*",
  "/dev/apex_*",
  "/dev/gpiochip*",
  "/dev/i2c-*",
  "/dev/spidev*",
];

export function reportDevices(
  devices: readonly Device[],
  offers: readonly Offer[],
  holdings: readonly Holding[],
  podName: (uid: string) => string,
): ReportedDevice[] {
  const useOf = (offer: Offer | undefined): Pick<ReportedDevice, "declaration" | "pods"> => ({
    ...(offer && { declaration: offer.resource.slice(hostDevicePrefix.length) }),
    pods: [...new Set(holdings.filter(({ id }) => id === offer?.id).map(({ podUid }) => podName(podUid)))],
  });
  const byNumber = Map.groupBy(devices, ({ number }) => formatNumber(number));
  const connected = [...byNumber.values()].flatMap((aliases): ReportedDevice[] => {
    const offer = offers.find(({ id }) => aliases.some((each) => each.id === id));
    const device = offer?.device ?? aliases[0]!;
    if (!offer && isParentOfPortOrDisk(device, devices)) return [];
    const { path, usb, description } = device;
    const rival = offer ? undefined : offers.find((each) => overlaps(each, { id: device.id, device }));
    const problem = findDevice(devices, device.id)
      ? rival && `overlaps with a device of ${rival.resource}`
      : ambiguous;
    const optional = {
      ...(usb && { usb }),
      ...(description && { description }),
      ...(problem && { problem }),
    };
    return [{ path, ...useOf(offer), ...optional }];
  });
  const unplugged = offers.filter(({ id }) => !devices.some((each) => each.id === id));
  return [
    ...connected,
    ...new Map(unplugged.map((each) => [each.id, each]))
      .values()
      .map((offer) => ({ path: offer.id, ...useOf(offer), problem: "is not connected" })),
  ];
}

/** Hardly anyone wants the whole USB device of a serial adapter or a disk. */
function isParentOfPortOrDisk({ id }: Device, devices: readonly Device[]): boolean {
  return devices.some(
    (each) => each.id.startsWith(`${id}/`) && ["tty", "block"].includes(each.usb?.subsystem ?? ""),
  );
}
