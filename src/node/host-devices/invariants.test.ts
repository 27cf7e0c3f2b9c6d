/** Plugs, declares, starts and stops in generated orders. The test itself knows which hardware has which number. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { hostDevicePrefix } from "#kube/kinds/node/host-device.ts";
import type { HostDevice, HostDeviceSpec } from "#kube/kinds/node/host-device.ts";
import { scanDevices } from "./host/scan.ts";
import { GeneratedTree } from "./host/tree.test-support.ts";
import type { Adapter } from "./host/tree.test-support.ts";
import { formatNumber } from "./plan/device.ts";
import type { Device } from "./plan/device.ts";
import { grantAnnotations, holdingsIn, resolveHolding } from "./plan/grants.ts";
import type { Holding } from "./plan/grants.ts";
import { planOffers, selectedBy } from "./plan/offers.ts";

const adapters: Adapter[] = [
  { product: "6001", serial: "A", ports: 1 },
  { product: "6001", serial: "B", ports: 2 },
  { product: "6001", ports: 1 },
  { product: "6001", ports: 1 },
];
const usb = { vendor: "0403", product: "6001" };
const specs: HostDeviceSpec[] = [
  { usb },
  { usb, maxPods: 2 },
  { usb: { ...usb, serial: "A" } },
  { usb: { ...usb, subsystem: "usb" } },
  { paths: ["/dev/ttyUSB0", "/dev/link"] },
  { paths: ["/dev/link"], maxPods: 3 },
];

/** `part` is 0 for a whole adapter, and counts its ports from 1. */
interface Hardware {
  adapter: number;
  part: number;
}

class Site implements Disposable {
  readonly tree = new GeneratedTree();
  readonly plugged = new Map<number, ReturnType<GeneratedTree["plug"]>>();
  readonly declarations = new Map<string, HostDevice>();
  readonly pods: { holding: Holding; hardware: Hardware; maxPods: number }[] = [];
  devices: Device[] = [];
  #time = 100;

  constructor() {
    this.tree.link("dev/link", "ttyUSB1");
  }

  get holdings(): Holding[] {
    return this.pods.map(({ holding }) => holding);
  }

  async replug(adapter: number): Promise<void> {
    // An adapter without a serial number is known by its socket, and the others get a new socket each time.
    const socket = `1-${adapters[adapter]!.serial ? this.#time++ : adapter + 1}`;
    this.plugged.get(adapter)?.unplug();
    if (!this.plugged.delete(adapter)) this.plugged.set(adapter, this.tree.plug(adapters[adapter]!, socket));
    const patterns = specs.flatMap(({ paths = [] }) => paths);
    this.devices = (await scanDevices({ patterns, paths: [] }, this.tree)).devices;
  }

  declare(name: string, spec: HostDeviceSpec | undefined): void {
    const metadata = { name, uid: name, creationTimestamp: String(this.#time++) };
    if (spec) this.declarations.set(name, { metadata, spec });
    else this.declarations.delete(name);
  }

  /** Allocates as the device manager does: any healthy slot that no other pod has in the same resource. */
  startPod(choice: number): void {
    const free = planOffers([...this.declarations.values()], this.devices, this.holdings).filter(
      ({ resource, slot, device }) =>
        device && !this.holdings.some((each) => each.resource === resource && each.slot === slot),
    );
    const offer = free[choice % free.length];
    if (!offer) return;
    const declaration = this.declarations.get(offer.resource.slice(hostDevicePrefix.length))!;
    const device = selectedBy(declaration, this.devices).find(({ id }) => id === offer.id)!;
    const [holding] = holdingsIn(
      `pod-${this.#time++}`,
      grantAnnotations(declaration, [{ slot: offer.slot, device }]),
    );
    this.pods.push({
      holding: holding!,
      hardware: this.hardwareOf(device),
      maxPods: declaration.spec.maxPods ?? 1,
    });
  }

  hardwareOf({ number }: Device): Hardware {
    const [adapter, { numbers }] = [...this.plugged].find(([, each]) =>
      each.numbers.includes(formatNumber(number)),
    )!;
    return { adapter, part: numbers.indexOf(formatNumber(number)) };
  }

  [Symbol.dispose](): void {
    this.tree[Symbol.dispose]();
  }
}

test("a pod reaches the hardware that it was given whenever that is connected, and no other pod's", async () => {
  const step = fc.record({
    kind: fc.constantFrom("replug", "replug", "declare", "declare", "start", "start", "start", "stop"),
    choice: fc.nat(83),
  });
  const property = fc.property(fc.array(step, { maxLength: 40, size: "max" }), async (steps) => {
    using site = new Site();
    for (const { kind, choice } of steps) {
      if (kind === "replug") await site.replug(choice % adapters.length);
      if (kind === "declare") site.declare(`d${choice % 3}`, specs[choice % (specs.length + 1)]);
      if (kind === "start") site.startPod(choice);
      if (kind === "stop") site.pods.splice(choice % site.pods.length, 1);
      checkInvariants(site);
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

function checkInvariants(site: Site): void {
  for (const { holding, hardware, maxPods } of site.pods) {
    const device = resolveHolding(holding, site.holdings, site.devices);
    assert.deepEqual(
      typeof device === "string" ? device : site.hardwareOf(device),
      site.plugged.has(hardware.adapter) ? hardware : "is not connected",
    );
    const users = site.pods.filter(
      ({ hardware: { adapter, part } }) =>
        adapter === hardware.adapter && (part === hardware.part || part === 0 || hardware.part === 0),
    );
    const limit = maxPods === 1 ? 1 : Math.max(...users.map((each) => each.maxPods));
    assert.ok(users.length <= limit, `${users.length} pods hold ${holding.id}`);
  }
}
