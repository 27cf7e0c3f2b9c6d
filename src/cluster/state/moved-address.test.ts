import assert from "node:assert/strict";
import { test } from "node:test";
import { nextAddress, roamingAddress } from "./moved-address.ts";

const nat = {
  address: "10.0.2.15",
  device: "eth0",
  hasDefaultRoute: true,
  isSingle: false,
  isAuxiliary: false,
};
const previous = { ...nat, address: "192.0.2.1", device: "eth1", hasDefaultRoute: false };
const leased = { ...previous, address: "192.0.2.2" };
// `isSingle` marks a /32 or /128 address.
const virtual = { ...previous, address: "192.0.2.100", isSingle: true };

test("a node follows its host's address, unless the user set the address", () => {
  assert.equal(nextAddress({}, [nat, leased]), nat.address);
  assert.equal(nextAddress({}, []), undefined);
  assert.equal(nextAddress({ addressGiven: true }, [leased], previous), undefined);
});

test("a node stays on its network device", () => {
  assert.equal(nextAddress({}, [nat, leased], previous), leased.address);
  assert.equal(nextAddress({}, [nat], previous), undefined);
  assert.equal(nextAddress({ addressDevice: "eth1" }, [nat, leased]), leased.address);
  assert.equal(nextAddress({ addressDevice: "eth1" }, [nat]), undefined);
});

test("a node does not use a virtual IP as its own address", () => {
  assert.equal(nextAddress({}, [virtual, leased]), leased.address);
  assert.equal(nextAddress({}, [virtual], previous), undefined);
});

test("a single node moves to another device, and remembers the first one until it returns", () => {
  const away = { address: nat.address, previousDevice: "eth1" };
  assert.deepEqual(roamingAddress({}, [nat], previous), away);
  assert.deepEqual(roamingAddress(away, [{ ...nat, device: "usb0" }], nat), away);
  assert.deepEqual(roamingAddress(away, [leased], nat), {
    address: leased.address,
    previousDevice: undefined,
  });
});

test("addresses that an offline host also has are not a network", () => {
  const bridge = { ...leased, device: "virbr0", isAuxiliary: true };
  assert.equal(roamingAddress({}, [bridge, virtual, { ...leased, address: "169.254.7.7" }], nat), undefined);
  assert.equal(nextAddress({}, [bridge]), undefined);
  assert.equal(nextAddress({ addressDevice: "virbr0" }, [bridge]), bridge.address);
});
