/**
 * Entry point of the user-space switch between the simulated hosts of `trivet lab`.
 * It receives frames from the kernel in VXLAN packets (RFC 7348), with
 * one VNI per port, and forwards them as `relay.ts` decides. The control socket accepts faults as one line of JSON,
 * and replies once they are applied.
 *
 *     node relay-process.ts CONTROL-SOCKET ADDRESS KERNEL-ADDRESS PORT,PORT,...
 */
import { createSocket } from "node:dgram";
import { rmSync } from "node:fs";
import { createServer } from "node:net";

import { completeChecksum } from "./frame-checksum.ts";
import { Relay } from "./relay.ts";
import type { RelayFaults } from "./relay.ts";

const vxlanPort = 4789;
const headerBytes = 8;
const validVniFlag = 0x08;
/** Limits the number of delayed frames. Further frames are dropped, as by a full queue. */
const maxInFlight = 20_000;

const [controlPath = "", address = "", kernelAddress = "", ports = ""] = process.argv.slice(2);
const relay = new Relay(ports.split(",").map(Number), Math.random);
const socket = createSocket({ type: "udp4", recvBufferSize: 8 << 20, sendBufferSize: 8 << 20 });
let inFlight = 0;

socket.on("message", (packet) => {
  if (packet.length <= headerBytes || packet[0] !== validVniFlag) return;
  const frame = packet.subarray(headerBytes);
  const deliveries = relay.receive(packet.readUIntBE(4, 3), frame);
  if (deliveries.length > 0) completeChecksum(frame);
  for (const { port, afterMs } of deliveries) {
    const copy = deliveries.length === 1 ? packet : Buffer.from(packet);
    copy.writeUIntBE(port, 4, 3);
    if (afterMs < 1) socket.send(copy, vxlanPort, kernelAddress);
    else if (inFlight < maxInFlight) {
      inFlight++;
      runAfter(afterMs, () => {
        inFlight--;
        socket.send(copy, vxlanPort, kernelAddress);
      });
    }
  }
});

/**
 * Like setTimeout, but never fires early. Timers count from the start of the event loop tick, which lags under load.
 */
function runAfter(delayMs: number, callback: () => void): void {
  const dueMs = performance.now() + delayMs;
  const check = (): void => {
    const leftMs = dueMs - performance.now();
    if (leftMs <= 0) callback();
    else setTimeout(check, leftMs);
  };
  setTimeout(check, delayMs);
}

rmSync(controlPath, { force: true });
const control = createServer((connection) => {
  let text = "";
  connection.setEncoding("utf8");
  connection.on("error", () => connection.destroy());
  connection.on("data", (chunk: string) => {
    text += chunk;
    if (!text.endsWith("\n")) return;
    relay.setFaults(JSON.parse(text) as RelayFaults);
    connection.end("ok\n");
  });
});
socket.bind(vxlanPort, address, () => control.listen(controlPath));
