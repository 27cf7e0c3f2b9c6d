import assert from "node:assert/strict";
import { test } from "node:test";
import { initialLabState } from "./layout.ts";
import { parsePublishedPort } from "./published-ports.ts";

test("a mapping has TCP ports, and no address other than loopback", () => {
  assert.deepEqual(parsePublishedPort("80"), { local: 80, remote: 80 });
  for (const text of ["8080:80", "127.0.0.1:8080:80/tcp"])
    assert.deepEqual(parsePublishedPort(text), { local: 8080, remote: 80 });
  for (const text of ["", "0", "65536:80", "80:", ":80", "53/udp", "0.0.0.0:80:80", "127.0.0.1:80", "1-9"])
    assert.throws(() => parsePublishedPort(text), /is not a valid port mapping/, text);
});

test("a local port has one mapping", () => {
  const ports = ["80:1", "80:2"].map(parsePublishedPort);
  assert.throws(() => initialLabState("/lab", { nodes: 1, ports }), /80 can be published only once/);
});
