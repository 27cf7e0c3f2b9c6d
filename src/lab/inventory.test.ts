import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { firstFreeSubnet } from "./inventory.ts";
import { initialLabState } from "./layout.ts";

test("labs never share a subnet in either IP family, whichever labs were removed", async () => {
  const step = fc.record({ family: fc.constantFrom("IPv4", "IPv6"), removed: fc.nat(20) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      const labs: { subnet: string; stored: string }[] = [];
      for (const { family, removed } of steps) {
        const subnet = firstFreeSubnet(labs.map(({ stored }) => stored));
        assert.ok(subnet !== "10.66.0.0/24" && labs.every((each) => each.subnet !== subnet));
        labs.push({
          subnet,
          stored: initialLabState("/lab", { nodes: 1, subnet, families: [family] }).subnet,
        });
        labs.splice(removed, 1);
      }
    }),
  );
});

test("a subnet avoids the machine's routes, except those that cover all labs", () => {
  assert.equal(firstFreeSubnet(["default", "10.0.0.0/8", "10.66.0.0/22", "10.66.4.9"]), "10.66.5.0/24");
  assert.throws(() => firstFreeSubnet(["10.66.0.0/17", "10.66.128.0/17"]), /every subnet/);
});
