/** Allocates ports for test servers. */
import { once } from "node:events";
import { createServer } from "node:net";
import type { AddressInfo, Server } from "node:net";

/**
 * The ports are below the kernel's ephemeral range (32768 and up), and each concurrent test process has its own range.
 * No other test can therefore take a port between the check and its use.
 */
const firstPort = 20_000;
const portsPerProcess = 100;
const maxProcesses = 80;
let range: Promise<number> | undefined;
let next = 0;

/** Listens on a port that the kernel chooses, and returns the port. */
export async function listenOnFreePort(server: Server, host = "127.0.0.1"): Promise<number> {
  await once(server.listen(0, host), "listening");
  return (server.address() as AddressInfo).port;
}

/**
 * Returns a free port on 127.0.0.1, a different one on each call. It is for a server whose port must be known in advance,
 * or must stay the same across a restart.
 */
export async function freePort(): Promise<number> {
  range ??= reserveRange();
  const port = (await range) + 1 + (next++ % (portsPerProcess - 1));
  const server = await listenOn(port);
  if (server === undefined) return freePort();
  await new Promise((resolve) => server.close(resolve));
  return port;
}

/** Reserves a range by listening on its first port, and returns that port. */
async function reserveRange(): Promise<number> {
  for (let tried = 0; tried < maxProcesses; tried++) {
    const port = firstPort + ((process.pid + tried) % maxProcesses) * portsPerProcess;
    const reservation = await listenOn(port);
    if (reservation === undefined) continue;
    reservation.unref();
    return port;
  }
  throw new Error(`all ${maxProcesses} test port ranges are in use`);
}

function listenOn(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(undefined));
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}
