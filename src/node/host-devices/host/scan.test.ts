import assert from "node:assert/strict";
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findDevice } from "../plan/device.ts";
import { reportDevices } from "../plan/report.ts";
import { scanDevices } from "./scan.ts";
import { GeneratedTree } from "./tree.test-support.ts";

const scan = (tree: GeneratedTree, ...patterns: string[]) => scanDevices({ patterns, paths: [] }, tree);

test("identifies a USB device by its serial number, or by its socket if that number is a placeholder", async () => {
  using tree = new GeneratedTree();
  tree.plug({ product: "6001", serial: "A 1/2", ports: 2 }, "1-1");
  tree.plug({ product: "6001", serial: "0001", ports: 1 }, "1-2/1-2.4");
  tree.plug({ product: "2838", ports: 0 }, "1-3");
  const { devices } = await scan(tree);
  assert.deepEqual(
    devices.map(({ path, id }) => `${path} ${id}`),
    [
      "/dev/bus/usb/001/002 usb:0403:6001:A%201%2F2",
      "/dev/bus/usb/001/003 usb:0403:6001@1-2.4",
      "/dev/bus/usb/001/004 usb:0403:2838@1-3",
      "/dev/ttyUSB0 usb:0403:6001:A%201%2F2/0/ttyUSB.0",
      "/dev/ttyUSB1 usb:0403:6001:A%201%2F2/0/ttyUSB.1",
      "/dev/ttyUSB2 usb:0403:6001@1-2.4/0/ttyUSB.0",
    ],
  );
  assert.deepEqual(
    reportDevices(devices, [], [], String).map(({ path }) => path),
    ["/dev/bus/usb/001/004", "/dev/ttyUSB0", "/dev/ttyUSB1", "/dev/ttyUSB2"],
  );
});

test("withholds two devices that have the same serial number", async () => {
  using tree = new GeneratedTree();
  for (const socket of ["1-1", "1-2"]) tree.plug({ product: "6001", serial: "A50285BI", ports: 1 }, socket);
  const { devices } = await scan(tree);
  assert.deepEqual(new Set(devices.map(({ id }) => findDevice(devices, id))), new Set([undefined]));
  assert.match(reportDevices(devices, [], [], String)[0]!.problem!, /cannot be told apart/);
});

test("a disk's ID includes its WWID, so that another disk cannot take its place", async () => {
  using tree = new GeneratedTree();
  tree.addDevice(
    "devices/ata1/block/sda",
    "block",
    "sda",
    { type: "b", major: 8, minor: 0 },
    { wwid: "naa.5" },
  );
  tree.addDevice(
    "devices/ata1/block/sda/sda1",
    "block",
    "sda1",
    { type: "b", major: 259, minor: 300 },
    { partition: 1 },
  );
  const { devices } = await scan(tree, "/dev/sd[a-z]*");
  assert.deepEqual(
    devices.map(({ id, number }) => [id, number.minor]),
    [
      ["/dev/sda@naa.5", 0],
      ["/dev/sda1@naa.5", 300],
    ],
  );
});

test("follows only symlinks that stay in /dev and that only root can change", async () => {
  using tree = new GeneratedTree();
  tree.plug({ product: "6001", serial: "A", ports: 1 }, "1-1");
  tree.addDevice("devices/virtual/pts", "tty", "pts/0", { type: "c", major: 136, minor: 0 });
  tree.link("dev/shm/planted", "../ttyUSB0");
  chmodSync(join(tree.root, "dev/shm"), 0o1777);
  const links = {
    good: "../../ttyUSB0",
    absolute: "/dev/ttyUSB0",
    dangling: "/dev/gone",
    loop: "loop",
    outside: "../../../tmp/link",
    pty: "/dev/pts/0",
    shared: "/dev/shm/planted",
  };
  for (const [name, target] of Object.entries(links)) tree.link(`dev/serial/by-id/${name}`, target);
  const { devices, refused } = await scan(tree, "/dev/*/by-id/*", "/dev/shm/*");
  assert.deepEqual(
    devices.filter(({ pattern }) => pattern).map(({ path, node }) => `${path} ${node}`),
    ["/dev/serial/by-id/absolute /dev/ttyUSB0", "/dev/serial/by-id/good /dev/ttyUSB0"],
  );
  for (const name of ["loop", "outside", "pty", "shared"])
    assert.ok(refused.has(`/dev/serial/by-id/${name}`), name);
  assert.match(refused.get("/dev/shm/planted")!, /users other than root/);
});
