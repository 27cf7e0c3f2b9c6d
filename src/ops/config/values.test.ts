import assert from "node:assert/strict";
import { test } from "node:test";
import { settings } from "./settings.ts";
import type { SettingKey } from "./settings.ts";
import type { Shape } from "#kube/config-file/shapes.ts";
import { parseFlagValue } from "./sources.ts";

function read(key: SettingKey, text: string): unknown {
  return parseFlagValue(settings[key].shape as Shape<unknown>, key, [text]);
}

test("IPv6 addresses, CIDRs and endpoints are canonicalized", () => {
  assert.equal(read("address", "2001:DB8:0::1"), "2001:db8::1");
  assert.equal(read("cluster-cidr", "FD01:0::5/56, 10.1.0.0/16"), "fd01::/56,10.1.0.0/16");
  assert.deepEqual(read("ip-families", "ipv6,IPv4"), ["IPv6", "IPv4"]);
  assert.deepEqual(read("join", "[2001:db8:0::1]:7,2001:db8::2,https://[2001:db8::3]/,n4"), [
    "[2001:db8::1]:7",
    "[2001:db8::2]:16443",
    "[2001:db8::3]:16443",
    "n4:16443",
  ]);
});

test("invalid addresses, CIDRs and families are rejected", () => {
  for (const [key, text, message] of [
    ["address", "fe80::1", /takes an IPv4 or IPv6 address of this host/],
    ["cluster-cidr", "fd01::/112", /IPv6 CIDR from \/32 to \/104/],
    ["service-cidr", "10.1.0.0/16,10.2.0.0/16", /one CIDR, or one per IP family/],
    ["ip-families", "ipv4,ipv4", /both, without duplicates/],
    ["join", "[2001:db8::1]:0", /takes HOST or HOST:PORT/],
  ] as const)
    assert.throws(() => read(key, text), message);
});

test("an MTU is a whole number of bytes that IP can use", () => {
  assert.equal(read("mtu", "1400"), 1400);
  for (const text of ["575", "65536", "1400.5", "-1", "1400b", "jumbo"])
    assert.throws(() => read("mtu", text), /takes a number of bytes from 576 to 65535/);
});

test("a range loses its host bits, because Linux rejects a route that has them", () => {
  assert.equal(read("service-cidr", "10.43.1.0/16"), "10.43.0.0/16");
});
