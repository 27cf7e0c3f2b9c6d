/** The TCP probe that checks a Service during a simulated node failure. It connects and closes without sending data. */
import { Resolver } from "node:dns/promises";
import { Socket } from "node:net";
import { monotonicMs } from "../processes.ts";
import type { Destination } from "./targets.ts";

/** Linux retransmits a SYN after this time (RFC 6298). Waiting for that would hide one second of every outage. */
const retransmissionMs = 1000;
const timeoutMs = 900;

/**
 * Returns a probe that reports whether the first SYN was acknowledged. The result is undefined if this process stalled
 * for too long to know.
 */
export function createTcpProbe({ host, port, nameServer }: Destination): () => Promise<boolean | undefined> {
  if (nameServer === undefined) return () => connect(host, port);
  let nextIndex = 0;
  return async () => {
    // Use a new resolver each time, because a reused one adapts its timeout to earlier response times.
    const resolver = new Resolver({ timeout: timeoutMs, tries: 1 });
    resolver.setServers([nameServer]);
    const addresses = await resolver.resolve4(host).catch((): string[] => []);
    const address = addresses.toSorted()[nextIndex++ % addresses.length];
    return address !== undefined && connect(address, port);
  };
}

function connect(address: string, port: number): Promise<boolean | undefined> {
  return new Promise((resolve) => {
    const startMs = monotonicMs();
    const socket = new Socket();
    const finish = (connected: boolean | undefined): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(connected);
    };
    // Timers run before I/O is polled, so setImmediate lets an already established connection win.
    const timer = setTimeout(() => setImmediate(finish, false), timeoutMs);
    socket.on("error", () => finish(false));
    socket.connect(port, address, () =>
      finish(monotonicMs() - startMs < retransmissionMs ? true : undefined),
    );
  });
}
