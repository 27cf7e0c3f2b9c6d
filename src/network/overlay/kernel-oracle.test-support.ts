/**
 * `kernel.test.ts` runs this program in an empty network namespace. It generates routing tables and rules, and compares
 * Trivet's conclusions with those of `ip route get`.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { chooseRanges } from "#cluster/state/ranges.ts";
import { nthAddressInCidr } from "#kube/kinds/ip-families.ts";
import { parseCidr } from "#kube/kinds/ip.ts";
import { findDiversion } from "./diversions.ts";
import type { Diversion } from "./diversions.ts";
import { readHostNetwork } from "./host-networks.ts";
import { rangeRater } from "./range-conflicts.ts";

const families = [
  {
    flag: "-4",
    node: "192.0.2.1",
    subnetBits: 24,
    range: "10.42.0.0/16",
    quarters: ["10.42.0.0/18", "10.42.64.0/18", "10.42.128.0/18", "10.42.192.0/18"],
    catchAlls: ["0.0.0.0/0", "0.0.0.0/1", "128.0.0.0/1"],
    others: ["10.0.0.0/8", "10.42.0.0/15", "10.42.128.0/17", "10.43.0.0/24", "10.52.0.0/16"],
  },
  {
    flag: "-6",
    node: "2001:db8::1",
    subnetBits: 64,
    range: "fd10:42::/56",
    quarters: ["fd10:42::/58", "fd10:42:0:40::/58", "fd10:42:0:80::/58", "fd10:42:0:c0::/58"],
    catchAlls: ["::/0", "::/1", "8000::/1"],
    others: ["fd10::/16", "fd10:42::/48", "fd10:42:0:80::/57", "fd10:43::/120", "fd11:42::/56"],
  },
];

execFileSync("ip", ["-batch", "-"], {
  input: `link set lo up\n${["eth0", "tun0", "trivet0"].map((name) => `link add ${name} up type veth peer name peer-${name}\nlink set peer-${name} up\n`).join("")}`,
});

for (const { flag, node, subnetBits, range, quarters, catchAlls, others } of families) {
  /** Continues after an error, such as a duplicate route. */
  const ip = (lines: string[]) =>
    spawnSync("ip", [flag, "-force", "-batch", "-"], { input: `${lines.join("\n")}\n`, encoding: "utf8" })
      .stdout;
  /** Maps each address that the kernel can route to its device. */
  const route = (addresses: string[], options = ""): Map<string, string> =>
    new Map(
      ip(addresses.map((each) => `route get ${each} ${options}`))
        .matchAll(/^(\S+) .*dev (\S+)/gm)
        .map(([, address, device]) => [address!, device!]),
    );
  const reset = [
    ...["main", 51, 52].map((table) => `route flush table ${table}`),
    "rule flush",
    "rule add priority 32766 lookup main",
  ];
  ip([`addr add ${node}/${subnetBits} dev eth0 ${flag === "-6" ? "nodad" : ""}`]);
  const destination = fc.constantFrom(range, ...quarters, ...catchAlls, ...others);
  const table = fc.constantFrom("main", "51", "52");
  const routes = fc.array(
    fc
      .tuple(fc.constantFrom("", "", "", "throw", "unreachable", "blackhole"), destination, table, fc.nat(2))
      .map(
        ([type, to, id, metric]) =>
          `route add ${type} ${to} ${type ? "" : "dev tun0"} table ${id} metric ${2000 + metric}`,
      ),
    { maxLength: 6 },
  );
  const selector = fc.oneof(
    fc.constantFrom("", "", "iif lo", "iif eth0", "fwmark 1", "fwmark 0/1", "uidrange 7-9", "dport 53"),
    destination.map((each) => `to ${each}`),
    fc.constant(`from ${node}`),
  );
  const action = fc.oneof(
    { weight: 3, arbitrary: table.map((id) => `lookup ${id}`) },
    fc.tuple(table, fc.constantFrom(0, 8)).map(([id, bits]) => `lookup ${id} suppress_prefixlength ${bits}`),
    fc.constantFrom("prohibit", "nop", "goto 32766", "goto 104"),
  );
  const rules = fc
    .array(fc.tuple(fc.constantFrom("", "", "", "not"), selector, action), { maxLength: 5 })
    .map((all) => all.map((parts, index) => `rule add priority ${100 + index} ${parts.join(" ")}`));

  const probes = quarters.map((each) => nthAddressInCidr(each, 5));
  const lookUp = (lines: string[]) => {
    ip([...reset, ...lines, `route add ${range} dev trivet0`]);
    return {
      devices: route(probes, `from ${node}`),
      diversion: findDiversion(range, readHostNetwork(), node),
    };
  };

  // Kernels differ in whether they suppress an IPv6 route that rejects. Trivet reports it on all of them.
  const suppressedReject = lookUp([
    `route add unreachable ${catchAlls[0]} table 51`,
    "rule add priority 100 lookup 51 suppress_prefixlength 0",
  ]);
  assert.equal(suppressedReject.diversion?.route?.type, "reject");
  const isSuppressedByKernel = ({ route: found, rule }: Diversion): boolean =>
    flag === "-6" &&
    suppressedReject.devices.size > 0 &&
    found?.type === "reject" &&
    parseCidr(found.destination)!.bits <= rule.suppressedLength;

  // Otherwise, a diversion is reported exactly if the kernel does not deliver a part of the range to the bridge.
  await fc.assert(
    fc.property(routes, rules, (routeLines, ruleLines) => {
      const { devices, diversion } = lookUp([...routeLines, ...ruleLines]);
      fc.pre(diversion === undefined || !isSuppressedByKernel(diversion));
      assert.equal(
        diversion === undefined,
        probes.every((each) => devices.get(each) === "trivet0"),
      );
      if (diversion !== undefined)
        assert.equal(
          route([diversion.address], `from ${node}`).get(diversion.address),
          diversion.route?.type === "unicast" ? "tun0" : undefined,
        );
    }),
    { numRuns: 100 },
  );

  // The chosen ranges take over no route of the host, and the kernel delivers them to the bridge.
  const vpn = fc.array(fc.tuple(fc.constantFrom(range, ...quarters, ...others), table), { maxLength: 4 });
  await fc.assert(
    fc.property(vpn, fc.subarray(catchAlls), (networks, defaults) => {
      ip([
        ...reset,
        ...defaults.map((each) => `route add ${each} dev eth0`),
        ...networks.map(([to, id]) => `route add ${to} dev tun0 table ${id}`),
        ...[51, 52].map((id) => `rule add priority ${id} lookup ${id}`),
      ]);
      const rate = rangeRater(readHostNetwork());
      const ranges = Object.values(chooseRanges({}, node, (each) => rate({ ...each, isExternal: false })));
      const own = ranges.map((each) => nthAddressInCidr(each, 1));
      const used = networks.map(([to]) => nthAddressInCidr(to, 1));
      assert.ok(!new Set(route(own).values()).has("tun0"));
      ip(ranges.map((each) => `route add ${each} dev trivet0`));
      assert.deepEqual(
        [...route([...own, ...used])],
        [
          ...new Map([
            ...own.map((each) => [each, "trivet0"] as const),
            ...used.map((each) => [each, "tun0"] as const),
          ]),
        ],
      );
    }),
    { numRuns: 30 },
  );
}
