/** Reads from sysfs what identifies a device, whatever name and number the kernel has given it. */
import { readFile, readdir, readlink } from "node:fs/promises";
import { basename, join, resolve } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import type { Device, DeviceNumber } from "../plan/device.ts";
import { ignoreMissing } from "./patterns.ts";

/** The directory of a USB device, such as 1-1.4. The last one in a path is the device, and the others are hubs. */
const usbDevicePath = /^.*\/usb\d+\/(?:.*\/)?\d+-[\d.]+(?=\/|$)/;
const ignoreUnsupported = ignoreErrorCodes("ENXIO", "EINVAL");
const hubClass = "09";
/** Many devices have the serial number that their chip or firmware template came with. */
const placeholderSerial = /^(?:0*[01]?|0?123456(?:789?0?(?:ABC(?:DEF)?)?)?)$/i;

export class Sysfs {
  readonly #root: string;

  constructor(root: string) {
    this.#root = join(root, "sys");
  }

  /** Returns the paths that the kernel gives to the nodes of USB devices. */
  async usbNodes(): Promise<string[]> {
    const paths: string[] = [];
    for (const list of ["char", "block"]) {
      const numbers = (await readdir(join(this.#root, "dev", list)).catch(ignoreMissing)) ?? [];
      for (const sysPath of await Promise.all(numbers.map((each) => this.#follow(list, each)))) {
        const name = sysPath !== undefined && usbDevicePath.test(sysPath) && (await this.#nodeName(sysPath));
        if (name) paths.push(`/dev/${name}`);
      }
    }
    return paths.sort();
  }

  pathOf({ type, major, minor }: DeviceNumber): Promise<string | undefined> {
    return this.#follow(type === "b" ? "block" : "char", `${major}:${minor}`);
  }

  /** `path` is where the device was found. Returns undefined for a hub, and for a device that is being removed. */
  async identify(
    path: string,
    sysPath: string | undefined,
  ): Promise<Pick<Device, "id" | "usb" | "description"> | undefined> {
    if (sysPath === undefined) return { id: path };
    const usbPath = usbDevicePath.exec(sysPath)?.[0];
    if (usbPath !== undefined) return this.#identifyUsb(usbPath, sysPath);
    const disk = (await this.#read(sysPath, "partition")) === undefined ? sysPath : join(sysPath, "..");
    // A SCSI disk without a WWID has the attribute, but reading it fails.
    const wwid = await this.#readFirst(disk, ["wwid", "device/wwid", "device/cid", "serial"]).catch(
      ignoreUnsupported,
    );
    return { id: wwid ? `${path}@${encodeURIComponent(wwid)}` : path };
  }

  async #identifyUsb(usbPath: string, sysPath: string): ReturnType<Sysfs["identify"]> {
    const read = (name: string): Promise<string | undefined> => this.#read(usbPath, name);
    if ((await read("bDeviceClass")) === hubClass) return undefined;
    const [vendor, product, serial] = [await read("idVendor"), await read("idProduct"), await read("serial")];
    const subsystem = await readlink(join(this.#root, sysPath, "subsystem")).catch(ignoreMissing);
    const name = await this.#nodeName(sysPath);
    if (!vendor || !product || !subsystem || !name) return undefined;
    const instance = placeholderSerial.test(serial ?? "")
      ? `@${basename(usbPath)}`
      : `:${encodeURIComponent(serial ?? "")}`;
    const id = `usb:${vendor}:${product}${instance}`;
    const usb = { vendor, product, ...(serial && { serial }), subsystem: basename(subsystem) };
    const description = [await read("manufacturer"), await read("product")].filter(Boolean).join(" ");
    if (sysPath === usbPath) return { id, usb, description };

    const number = Number(/^\/[^/]+:\d+\.(\d+)\//.exec(sysPath.slice(usbPath.length))?.[1] ?? 0);
    const index = Number((await this.#readFirst(sysPath, ["device/port_number", "index", "partition"])) ?? 0);
    // The kernel chooses the first number in a name, and the letters of a disk.
    const kind = usb.subsystem === "block" ? "block" : basename(name).replace(/\d+/, "");
    return { id: `${id}/${number}/${kind}.${index}`, usb: { ...usb, interface: number, index }, description };
  }

  async #follow(list: string, number: string): Promise<string | undefined> {
    const link = await readlink(join(this.#root, "dev", list, number)).catch(ignoreMissing);
    return link && resolve("/dev", list, link);
  }

  async #nodeName(sysPath: string): Promise<string | undefined> {
    return /^DEVNAME=(.+)$/m.exec((await this.#read(sysPath, "uevent")) ?? "")?.[1];
  }

  async #readFirst(sysPath: string, names: readonly string[]): Promise<string | undefined> {
    for (const name of names) {
      const value = await this.#read(sysPath, name);
      if (value !== undefined) return value;
    }
    return undefined;
  }

  /** Never reads synchronously, because the kernel locks a USB device while it probes or resets it. */
  async #read(sysPath: string, name: string): Promise<string | undefined> {
    return (await readFile(join(this.#root, sysPath, name), "utf8").catch(ignoreMissing))?.trim();
  }
}
