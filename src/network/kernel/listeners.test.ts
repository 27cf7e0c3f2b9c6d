import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { HostListeners, parseListeners } from "./listeners.ts";

const table = (...rows: string[]) =>
  [
    "  sl  local_address rem_address   st",
    ...rows.map((row, at) => `   ${at}: ${row} 00000000:00000000`),
  ].join("\n");

test("a port is in use if a process listens on the wildcard address or on the node's address", () => {
  const tcp = table(
    "00000000:08AE 00000000:0000 0A",
    "0100007F:0035 00000000:0000 0A",
    "070200C0:0050 00000000:0000 0A",
    "070200C0:9C40 080200C0:01BB 01",
  );
  assert.deepEqual(parseListeners(tcp, "TCP", ["192.0.2.7"]), ["2222/TCP", "80/TCP"]);
  const none = "0".repeat(32);
  const udp = table(
    `${none}:007B ${none}:0000 07`,
    `B80D0120000000000000000007000000:0035 ${none}:0000 07`,
    `00000000000000000000000001000000:0143 ${none}:0000 07`,
  );
  assert.deepEqual(parseListeners(udp, "UDP", ["2001:db8::7"]), ["123/UDP", "53/UDP"]);
  const mapped = table(`0000000000000000FFFF0000070200C0:1F90 ${none}:0000 0A`);
  assert.deepEqual(parseListeners(mapped, "TCP", ["192.0.2.7"]), ["8080/TCP"]);
});

test("a port stays reserved for a while after it is closed, even across a node restart", async () => {
  const server = createServer();
  const port = `${await listenOnFreePort(server)}/TCP`;
  const listeners = new HostListeners(["1/UDP"]);
  const busyAt = (nowMs: number) => listeners.filterBusy([port, "1/UDP", "2/UDP"], ["127.0.0.1"], nowMs);
  assert.deepEqual(await busyAt(0), [port, "1/UDP"]);
  await once(server.close(), "close");
  assert.deepEqual(await busyAt(30_000), [port]);
  assert.deepEqual(await busyAt(60_000), []);
});
