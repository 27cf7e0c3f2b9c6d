/**
 * Generates a /dev and a /sys without root. The layout of a serial adapter is that of Linux 6.1 with QEMU's `usb-serial`.
 * A regular file that contains a device number stands for a device node.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import type { Stats } from "node:fs";
import { lstat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { formatNumber } from "../plan/device.ts";
import type { DeviceNumber } from "../plan/device.ts";
import type { HostTree } from "./patterns.ts";

export interface Adapter {
  product: string;
  serial?: string;
  ports: number;
}

const bus = "devices/pci0000:00/0000:00:02.0/usb1";

export class GeneratedTree implements HostTree, Disposable {
  readonly root = mkdtempSync(join(tmpdir(), "trivet-devices-"));
  readonly #ttyMinors = new Set<number>();
  #usbMinor = 0;

  constructor() {
    this.addDevice(
      bus,
      "usb",
      "bus/usb/001/001",
      { type: "c", major: 189, minor: 0 },
      { bDeviceClass: "09" },
    );
  }

  async lstat(path: string): Promise<Stats> {
    const stats = Object.assign(await lstat(path), { uid: 0 });
    if (!stats.isFile()) return stats;
    const [type, major, minor] = readFileSync(path, "utf8").split(/[ :]/);
    stats.mode = type === "b" ? 0o60600 : 0o20600;
    return Object.assign(stats, {
      rdev: (Number(major) << 8) | (Number(minor) & 0xff) | ((Number(minor) >> 8) << 20),
    });
  }

  /** Like the kernel, gives each port the lowest free number. Returns the numbers, that of the whole device first. */
  plug({ product, serial, ports }: Adapter, socket: string): { numbers: string[]; unplug(): void } {
    const directory = `${bus}/${socket}`;
    const whole: DeviceNumber = { type: "c", major: 189, minor: ++this.#usbMinor };
    const attributes = { idVendor: "0403", idProduct: product, bDeviceClass: "00", manufacturer: "QEMU" };
    const name = `bus/usb/001/${String(whole.minor + 1).padStart(3, "0")}`;
    const files = this.addDevice(directory, "usb", name, whole, { ...attributes, ...(serial && { serial }) });
    const ttys = Array.from({ length: ports }, (_, index): DeviceNumber => {
      let minor = 0;
      while (this.#ttyMinors.has(minor)) minor++;
      this.#ttyMinors.add(minor);
      const [tty, number] = [`ttyUSB${minor}`, { type: "c", major: 188, minor } as const];
      const port = `${directory}/${socket.split("/").at(-1)}:1.0/${tty}`;
      files.push(...this.addDevice(`${port}/tty/${tty}`, "tty", tty, number));
      this.#write(`sys/${port}/port_number`, `${index}\n`);
      this.link(`sys/${port}/tty/${tty}/device`, `../../../${tty}`);
      return number;
    });
    return {
      numbers: [whole, ...ttys].map(formatNumber),
      unplug: () => {
        for (const file of files) rmSync(join(this.root, file), { recursive: true, force: true });
        for (const { minor } of ttys) this.#ttyMinors.delete(minor);
      },
    };
  }

  /** Returns the files that it has created. */
  addDevice(
    sysPath: string,
    subsystem: string,
    name: string,
    number: DeviceNumber,
    attributes = {},
  ): string[] {
    const { type, major, minor } = number;
    const entry = `sys/dev/${type === "b" ? "block" : "char"}/${major}:${minor}`;
    const uevent = `MAJOR=${major}\nMINOR=${minor}\nDEVNAME=${name}`;
    for (const [file, value] of Object.entries({ ...attributes, uevent }))
      this.#write(`sys/${sysPath}/${file}`, `${value}\n`);
    this.link(`sys/${sysPath}/subsystem`, `../../class/${subsystem}`);
    this.link(entry, `../../${sysPath}`);
    this.#write(`dev/${name}`, formatNumber(number));
    return [`dev/${name}`, entry, `sys/${sysPath}`];
  }

  link(path: string, target: string): void {
    symlinkSync(target, this.#withParents(path));
  }

  [Symbol.dispose](): void {
    rmSync(this.root, { recursive: true });
  }

  #write(path: string, content: string): void {
    writeFileSync(this.#withParents(path), content);
  }

  #withParents(path: string): string {
    mkdirSync(dirname(join(this.root, path)), { recursive: true, mode: 0o755 });
    return join(this.root, path);
  }
}
