/**
 * Looks up a name at the cluster DNS every 20 ms in each of three ways, until the file in its argument exists. It then
 * prints a `Lookups`. No query is repeated.
 */
import { createSocket } from "node:dgram";
import type { Socket } from "node:dgram";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { decode, encode } from "dns-packet";

export interface Lookups {
  count: number;
  failures: { sentAtMs: number; way: string; cause: string }[];
  slowestMs: number;
}

const [server, intervalMs] = ["10.43.0.10", 20];
/** How long glibc, musl and Go wait before they repeat a query. */
const timeoutMs = 5_000;
const stopFile = process.argv[2]!;
const result: Lookups = { count: 0, failures: [], slowestMs: 0 };
const pending = new Set<Promise<void>>();
const sharedSocket = await openUdp();

writeFileSync(`${stopFile}.started`, "");
while (!existsSync(stopFile)) {
  for (const send of [overNewPort, overReusedPort, overTcp]) {
    const lookup = measure(send).finally(() => pending.delete(lookup));
    pending.add(lookup);
  }
  await sleep(intervalMs);
}
await Promise.all(pending);
sharedSocket.close();
console.log(JSON.stringify(result));

async function measure(send: (query: Buffer, signal: AbortSignal) => Promise<Buffer>): Promise<void> {
  const startedMs = Date.now();
  const questions = [{ type: "A" as const, name: "kubernetes.default.svc.cluster.local" }];
  const query = encode({ id: result.count++ % 65_536, questions });
  try {
    const reply = await send(query, AbortSignal.timeout(timeoutMs));
    if (decode(reply).answers?.length !== 1) throw new Error("the response has no answer");
    result.slowestMs = Math.max(result.slowestMs, Date.now() - startedMs);
  } catch (error) {
    result.failures.push({ sentAtMs: startedMs, way: send.name, cause: String(error) });
  }
}

async function overNewPort(query: Buffer, signal: AbortSignal): Promise<Buffer> {
  await using socket = await openUdp();
  socket.send(query);
  return (await once(socket, `reply ${query.readUInt16BE()}`, { signal }))[0] as Buffer;
}

/** As nginx and Envoy do. Conntrack may hold an entry for the port. */
async function overReusedPort(query: Buffer, signal: AbortSignal): Promise<Buffer> {
  sharedSocket.send(query);
  return (await once(sharedSocket, `reply ${query.readUInt16BE()}`, { signal }))[0] as Buffer;
}

async function overTcp(query: Buffer, signal: AbortSignal): Promise<Buffer> {
  const socket = connect(53, server);
  socket.write(Buffer.concat([Buffer.of(0, query.length), query]));
  try {
    return ((await once(socket, "data", { signal }))[0] as Buffer).subarray(2);
  } finally {
    socket.destroy();
  }
}

async function openUdp(): Promise<Socket> {
  const socket = createSocket("udp4").setMaxListeners(0);
  socket.on("message", (reply) => socket.emit(`reply ${reply.readUInt16BE()}`, reply)).on("error", () => {});
  socket.connect(53, server);
  await once(socket, "connect");
  return socket;
}
