/** Changes which devices a running container may open, which neither CRI nor `runc update` can do. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { formatNumber } from "../plan/device.ts";
import type { DeviceNumber } from "../plan/device.ts";
import { replaceDeviceFilter } from "./device-filter.ts";
import type { DeviceRule } from "./device-filter.ts";

const character = (major: number, minor?: number): DeviceRule => ({ type: "c", major, minor, access: "rwm" });

/** What runc adds to the rules of every container. */
const runtimeRules: readonly DeviceRule[] = [
  // A container may create any node, but not open it.
  { access: "m" },
  // null, zero, full, random and urandom
  ...[3, 5, 7, 8, 9].map((minor) => character(1, minor)),
  // tty, ptmx, pts and net/tun
  character(5, 0),
  character(5, 2),
  character(136),
  character(10, 200),
];

export class DeviceCgroup {
  readonly #directory: string;
  readonly #isV2: boolean;
  readonly #fixed: readonly DeviceRule[];

  /** `fixed` has the rules of the container's spec that never change, such as those of block volumes. */
  constructor(path: string, fixed: readonly DeviceRule[], root = "/sys/fs/cgroup") {
    this.#isV2 = existsSync(join(root, "cgroup.controllers"));
    this.#directory = join(root, this.#isV2 ? "" : "devices", path);
    this.#fixed = [...runtimeRules, ...fixed];
  }

  get processList(): string {
    return join(this.#directory, "cgroup.procs");
  }

  /** Allows these devices and the fixed ones, and no others. It is synchronous, so that no queue delays a revocation. */
  allowOnly(numbers: readonly DeviceNumber[]): void {
    const allowed = [...this.#fixed, ...numbers.map((each) => ({ ...each, access: "rw" }))];
    if (this.#isV2) return replaceDeviceFilter(this.#directory, allowed);
    const kept = new Set(allowed.map(({ type, major, minor }) => `${type} ${major}:${minor}`));
    const list = readFileSync(join(this.#directory, "devices.list"), "utf8");
    for (const [number] of list.matchAll(/^[bc] \d+:\d+/gm))
      if (!kept.has(number)) writeFileSync(join(this.#directory, "devices.deny"), `${number} rwm`);
    for (const each of numbers)
      writeFileSync(join(this.#directory, "devices.allow"), `${formatNumber(each)} rw`);
  }
}
