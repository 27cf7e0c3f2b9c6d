import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { selectsUsb } from "#kube/kinds/node/host-device.ts";
import type { HostDeviceSpec } from "#kube/kinds/node/host-device.ts";
import { declarationOf, nameFor } from "./declarations.ts";
import type { NodeDevice } from "./inventory.ts";

test("a proposed HostDevice selects its device and no other", async () => {
  const usb = fc.record(
    {
      vendor: fc.constant("0403"),
      product: fc.constantFrom("6001", "6010"),
      subsystem: fc.constantFrom("tty", "hidraw"),
      serial: fc.constantFrom("A", "B"),
      interface: fc.nat(1),
      index: fc.nat(1),
    },
    { requiredKeys: ["vendor", "product", "subsystem", "interface", "index"] },
  );
  const device = fc.record({ node: fc.constantFrom("a", "b"), usb }, { requiredKeys: ["node"] });
  await fc.assert(
    fc.property(fc.array(device), (list) => {
      const all = list.map((each, index): NodeDevice => ({ ...each, path: `/dev/x${index}`, pods: [] }));
      for (const wanted of all) {
        const spec = declarationOf(wanted, all, "name")["spec"] as HostDeviceSpec;
        const selected = all
          .filter(({ node }) => spec.nodes?.includes(node) ?? true)
          .filter((each) =>
            spec.usb ? each.usb && selectsUsb(spec.usb, each.usb) : spec.paths!.includes(each.path),
          );
        assert.deepEqual(selected, [wanted]);
      }
    }),
  );
});

test("a proposed name is valid and free, whatever the device calls itself", async () => {
  await fc.assert(
    fc.property(fc.string({ maxLength: 200, size: "max" }), (description) => {
      const device = { node: "a", path: "/dev/ttyUSB0", description, pods: [] };
      const first = nameFor(device, new Set());
      const second = nameFor(device, new Set([first]));
      assert.notEqual(second, first);
      for (const name of [first, second]) assert.match(name, /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/);
    }),
  );
});
