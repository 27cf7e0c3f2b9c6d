import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { createTestCluster } from "#cluster/membership/management.test-support.ts";
import { rangesOf } from "#cluster/state/range-overlaps.ts";
import { overlapOf, rangeOf } from "#kube/kinds/ip-ranges.ts";
import { formatCidr, parseCidr } from "#kube/kinds/ip.ts";
import type { Route, Rule } from "#network/kernel/routing.ts";
import { usedNetworks, withoutPodNetworks } from "#network/overlay/host-networks.ts";
import type { HostNetwork } from "#network/overlay/host-networks.ts";
import { rangeConflicts } from "#network/overlay/range-conflicts.ts";
import { describeRanges, newClusterSettings } from "./new-cluster.ts";

const nodeIP = "192.0.2.1";
const defaults = { clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" };

const route = (destination: string, table = 254, gateway?: string, device = "eth0"): Route => ({
  destination,
  table,
  type: "unicast",
  metric: 0,
  nextHops: [{ device, gateway }],
});
const address = (subnet: string, device = "eth0") => ({
  device,
  address: subnet.split("/")[0]!,
  subnet,
  metric: 0,
});
const lookup = (priority: number, target: number): Rule => ({
  priority,
  source: "0.0.0.0/0",
  destination: "0.0.0.0/0",
  isSelective: false,
  isInverted: false,
  action: "lookup",
  target,
  suppressedLength: -1,
});
const hostWith = (parts: Partial<HostNetwork>): HostNetwork => ({
  addresses: [],
  routes: [],
  rules: [lookup(5270, 52), lookup(32_766, 254)],
  neighbours: [],
  resolvers: [],
  ...parts,
});
const overlaps = (a: string, b: string): boolean =>
  overlapOf(rangeOf(parseCidr(a)!), rangeOf(parseCidr(b)!)) !== undefined;
const lan = hostWith({
  addresses: [address("10.42.0.20/23")],
  routes: [route("0.0.0.0/0", 254, "10.42.0.1")],
});

test("a new cluster takes nothing that the host uses, and keeps each default that is free", async () => {
  const ip = fc.oneof(
    fc.tuple(fc.constantFrom(0, 42, 43, 52, 53), fc.nat(255)).map(([b, c]) => `10.${b}.${c}.1`),
    fc.constantFrom("172.30.0.1", "192.168.1.1", "fd10:42::1", "fd10:43::1", "fd11:42::1"),
  );
  const subnet = fc.tuple(ip, fc.integer({ min: 8, max: 32 })).map(([each, bits]) => {
    return `${each}/${each.includes(":") ? bits * 4 : bits}`;
  });
  const few = <T>(each: fc.Arbitrary<T>) => fc.array(each, { maxLength: 3 });
  const table = fc.constantFrom(254, 52, 100);
  const halves = few(fc.tuple(fc.constantFrom("0.0.0.0/0", "0.0.0.0/1", "128.0.0.0/1", "8000::/1"), table));
  await fc.assert(
    fc.property(
      few(subnet),
      few(fc.tuple(subnet, table)),
      few(ip),
      few(ip),
      halves,
      (subnets, routed, gateways, resolvers, catchAlls) => {
        const host = hostWith({
          addresses: subnets.map((each) => address(each)),
          routes: [
            ...[...routed, ...catchAlls].map(([to, id]) => route(formatCidr(parseCidr(to)!), id)),
            ...gateways.map((each) => route(each.includes(":") ? "::/0" : "0.0.0.0/0", 254, each)),
          ],
          resolvers,
        });
        const singles = [...gateways, ...resolvers].map((each) => `${each}/${each.includes(":") ? 128 : 32}`);
        const used = [...subnets, ...routed.map(([to]) => to), ...singles];
        const isFree = (cidr: string): boolean => !used.some((each) => overlaps(each, cidr));
        const choose = (on?: HostNetwork) =>
          rangesOf(newClusterSettings({ "ip-families": ["IPv4", "IPv6"] }, nodeIP, on)).map(
            ({ cidr }) => cidr,
          );
        const chosen = choose(host);
        for (const [index, preferred] of choose().entries()) {
          assert.ok(isFree(chosen[index]!));
          assert.equal(chosen[index] === preferred, isFree(preferred));
          assert.equal(chosen.filter((each) => overlaps(each, chosen[index]!)).length, 1);
        }
      },
    ),
  );
});

test("says what it chose and why, even if a VPN routes all private ranges", () => {
  assert.deepEqual(describeRanges({}, newClusterSettings({}, nodeIP, lan), lan), [
    "address ranges: pods 10.52.0.0/16, Services 10.43.0.0/16",
    "the default pod range 10.42.0.0/16 overlaps the network 10.42.0.0/23 on eth0",
  ]);
  const routes = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map((each) => route(each, 52));
  assert.partialDeepStrictEqual(newClusterSettings({}, nodeIP, hostWith({ routes })), {
    clusterCidr: "198.18.0.0/16",
    serviceCidr: "198.19.0.0/17",
  });
});

test("a named range is refused if it covers a network, and accepted inside a larger route", () => {
  const named = { "cluster-cidr": defaults.clusterCidr, "service-cidr": defaults.serviceCidr };
  const create = (parts: Partial<HostNetwork>) => () => newClusterSettings(named, nodeIP, hostWith(parts));
  assert.throws(create(lan), /pod range 10.42.0.0\/16 overlaps the network 10.42.0.0\/23 on eth0/);
  assert.throws(create({ addresses: [address("10.43.9.9/8")] }), /the address 10.43.9.9 on eth0/);
  assert.throws(create({ routes: [route("0.0.0.0/0", 254, "10.42.7.1")] }), /the gateway 10.42.7.1/);
  assert.throws(create({ routes: [route("10.43.1.0/24", 100)] }), /10.43.1.0\/24 on eth0 in table 100/);
  assert.throws(create({ resolvers: ["10.43.0.10"] }), /the resolver 10.43.0.10/);
  assert.partialDeepStrictEqual(create({ resolvers: ["10.43.0.10", "192.0.2.53"] })(), defaults);
  assert.partialDeepStrictEqual(create({ routes: [route("10.0.0.0/8")] })(), defaults);
});

test("the pod network of other software is no overlap if it routes the range, or is about to be replaced", () => {
  const flannel = hostWith({
    addresses: [address("10.42.0.1/24", "cni0")],
    routes: [route("0.0.0.0/0", 254, "192.0.2.254"), route("10.42.1.0/24", 254, "10.42.1.0", "flannel.1")],
  });
  const external = rangesOf({ ...defaults, cni: "none" });
  assert.deepEqual(rangeConflicts(external, flannel), []);
  assert.equal(rangeConflicts(external, lan)[0]?.reason, "Overlap");
  assert.partialDeepStrictEqual(newClusterSettings({}, nodeIP, withoutPodNetworks(flannel)), defaults);
});

test("a VPN's rule is named with its remedy, which ends the diversion", () => {
  const host = hostWith({ routes: [route("0.0.0.0/0", 52, undefined, "tun7")] });
  const [pods] = rangesOf(defaults);
  const [conflict] = rangeConflicts([pods!], host);
  assert.equal(
    conflict?.cause,
    "routing rule 5270 sends the pod range 10.42.0.0/16 to the route 0.0.0.0/0 on tun7 in table 52",
  );
  assert.match(conflict.nextStep, /"ip -4 rule add to 10.42.0.0\/16 lookup main priority 5269"/);
  host.rules.unshift({ ...lookup(5269, 254), destination: defaults.clusterCidr });
  assert.deepEqual(rangeConflicts([pods!], host), []);
});

test("a join that would cut the host off is refused, and leaves its token usable", async () => {
  const fixture = await createTestCluster();
  const request = await fixture.createJoinRequest("control-plane");
  await assert.rejects(
    fixture.call("POST", "join", { ...request, usedNetworks: usedNetworks(lan) }),
    /400: the pod range 10.42.0.0\/16 overlaps the network 10.42.0.0\/23 on eth0/,
  );
  await fixture.call("POST", "join", request);
});
