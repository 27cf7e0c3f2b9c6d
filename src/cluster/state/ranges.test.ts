import assert from "node:assert/strict";
import { test } from "node:test";
import { createTestCluster } from "#cluster/membership/management.test-support.ts";
import { parsePeerAddresses } from "./peer-addresses.ts";
import { chooseRanges, inPrimaryFamily } from "./ranges.ts";

test("takes the IP families from the options, or else from the node address", () => {
  const chosen = (...args: Parameters<typeof chooseRanges>) => Object.values(chooseRanges(...args)).join(" ");
  assert.equal(chosen({}, "192.0.2.1"), "10.42.0.0/16 10.43.0.0/16");
  assert.equal(chosen({}, "2001:db8::1"), "fd10:42::/56 fd10:43::/112");
  assert.equal(
    chosen({ "ip-families": ["IPv6", "IPv4"] }, "192.0.2.1"),
    "fd10:42::/56,10.42.0.0/16 fd10:43::/112,10.43.0.0/16",
  );
  assert.equal(
    chosen({ "cluster-cidr": "10.1.0.0/16,fd01::/48" }, "192.0.2.1"),
    "10.1.0.0/16,fd01::/48 10.43.0.0/16,fd10:43::/112",
  );
});

test("rejects conflicting families and overlapping ranges", () => {
  assert.throws(
    () =>
      chooseRanges(
        { "ip-families": ["IPv6", "IPv4"], "service-cidr": "10.1.0.0/16,fd01::/112" },
        "192.0.2.1",
      ),
    /ip-families has IPv6,IPv4, service-cidr has IPv4,IPv6: they need the same/,
  );
  const named = { "cluster-cidr": "fd10::/16", "service-cidr": "fd10:43::/112" };
  assert.throws(() => chooseRanges(named, "2001:db8::1"), /overlap/);
});

test("a node uses its address in the primary family, and is rejected if it has none", async () => {
  const ranges = { serviceCidr: "fd10:43::/112,10.43.0.0/16" };
  assert.equal(
    inPrimaryFamily({ address: "192.0.2.1", otherAddress: "2001:db8::1" }, ranges).address,
    "2001:db8::1",
  );
  assert.throws(() => inPrimaryFamily({ address: "192.0.2.1" }, ranges), /set --address to an IPv6 address/);
  const fixture = await createTestCluster();
  const request = await fixture.createJoinRequest("control-plane");
  await assert.rejects(
    fixture.call("POST", "join", { ...request, address: "2001:db8::2" }),
    /422: .* over IPv4/,
  );
  await fixture.call("POST", "join", request);
});

test("--peers accepts IPv6 addresses, with or without a port", () => {
  assert.deepEqual(parsePeerAddresses("a=fd00:0::1,b=[fd00::2],c=[fd00::3]:7", 19_001), {
    a: "[fd00::1]:19001",
    b: "[fd00::2]:19001",
    c: "[fd00::3]:7",
  });
});
