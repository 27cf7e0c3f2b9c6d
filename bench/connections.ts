/**
 * Measures the memory and descriptors that clients without credentials can occupy in an API server, which this
 * benchmark starts on loopback. Meanwhile an administrator connects repeatedly from the same address.
 *
 *     npm run bench -- connections [--quick]
 */
import { readdirSync, readFileSync } from "node:fs";
import net from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import tls from "node:tls";
import { clientMagic, requestBlock } from "#lib/http2/client.test-support.ts";
import { headerFrames, settingsFrame } from "#lib/http2/frames.ts";
import { ApiProcess } from "./api/server.ts";
import { printTable } from "./table.ts";

interface Flood {
  name: string;
  count: number;
  /** Without a protocol, the client never starts TLS. */
  protocol?: string;
  bytes?: string | Buffer;
}

const scale = process.argv.includes("--quick") ? 0.25 : 1;
const concurrency = 20;
const secureContext = tls.createSecureContext();
const streams = Array.from({ length: 1000 }, (_, index) =>
  headerFrames(2 * index + 1, requestBlock([], `/${"x".repeat(1000)}`), false),
);
const post = "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 2000000\r\n";
const floods: Flood[] = [
  { name: "no handshake", count: 12_000 },
  { name: "no request", count: 6000, protocol: "h2" },
  { name: "unfinished headers", count: 2000, protocol: "http/1.1", bytes: post + "ab:cd\r\n".repeat(2000) },
  { name: "unfinished bodies", count: 400, protocol: "http/1.1", bytes: `${post}\r\n${"x".repeat(1e6)}` },
  {
    name: "1,000 open streams each",
    count: 200,
    protocol: "h2",
    bytes: Buffer.concat([clientMagic, settingsFrame([]), ...streams]),
  },
];

printTable(
  "Clients without credentials",
  ["flood", "connections", "MB before", "peak MB", "descriptors", "administrator's failures"],
  await Array.fromAsync(floods, measure),
);

async function measure(flood: Flood): Promise<string[]> {
  const server = new ApiProcess();
  const sockets: net.Socket[] = [];
  const megabytes = (field: string): string => {
    const status = readFileSync(`/proc/${server.pid}/status`, "utf8");
    return (Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024).toFixed(0);
  };
  try {
    await server.start();
    const port = Number(new URL(server.credentials.url).port);
    const before = megabytes("VmRSS");
    const calls: Promise<boolean>[] = [];
    const call = () =>
      server.call({ path: "/api/v1/namespaces" }).then(
        () => true,
        () => false,
      );
    const timer = setInterval(() => calls.push(call()), 100);
    while (sockets.length < flood.count * scale)
      sockets.push(...(await Promise.all(Array.from({ length: concurrency }, () => open(port, flood)))));
    await delay(2000);
    clearInterval(timer);
    const failures = (await Promise.all(calls)).filter((isServed) => !isServed).length;
    const descriptors = readdirSync(`/proc/${server.pid}/fd`).length;
    return [
      flood.name,
      sockets.length,
      before,
      megabytes("VmHWM"),
      descriptors,
      `${failures} of ${calls.length}`,
    ].map(String);
  } finally {
    for (const socket of sockets) socket.destroy();
    server.remove();
  }
}

/** Resolves when the bytes are sent or the connection has failed. The client never reads. */
function open(port: number, { protocol, bytes = "" }: Flood): Promise<net.Socket> {
  const address = { host: "127.0.0.1", port };
  return new Promise((resolve) => {
    const send = (): void => void socket.write(bytes, () => resolve(socket));
    const socket =
      protocol === undefined
        ? net.connect(address, send)
        : tls.connect(
            { ...address, secureContext, rejectUnauthorized: false, ALPNProtocols: [protocol] },
            send,
          );
    socket.on("error", () => resolve(socket));
  });
}
