/** The clients of the network's benchmark. */
import { type Socket, createSocket } from "node:dgram";
import { once } from "node:events";
import { connect } from "node:net";
import { encode } from "dns-packet";

export interface Address {
  host: string;
  port: number;
}

/** Who greets a new TCP connection; undefined if it is refused, or nobody does within a second. */
export function greeting(address: Address): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ ...address, timeout: 1000 });
    const end = (answer?: Buffer): void => {
      socket.destroy();
      resolve(answer?.toString().split(" ")[0]);
    };
    socket
      .once("data", end)
      .once("timeout", end)
      .once("error", () => end());
  });
}

/** Microseconds for each exchange on one UDP flow. */
export async function exchangeMicroseconds(address: Address, count: number): Promise<number> {
  using socket = await flowTo(address);
  const startedMs = performance.now();
  for (let sent = 0; sent < count; sent++) {
    socket.value.send("?");
    await once(socket.value, "message", { signal: AbortSignal.timeout(10_000) });
  }
  return ((performance.now() - startedMs) * 1000) / count;
}

/** How many A questions for these names are answered with a record in this time, with 64 on their way. */
export async function askNames(
  server: Address,
  names: readonly string[],
  durationMs: number,
): Promise<number> {
  const questions = names.map((name) => encode({ type: "query", questions: [{ type: "A", name }] }));
  using socket = await flowTo(server);
  let [sent, answered] = [0, 0];
  const ask = (): void => socket.value.send(questions[sent++ % questions.length]!);
  socket.value.on("error", () => {});
  socket.value.on("message", (answer) => {
    if (answer.readUInt16BE(6) > 0) answered++;
    ask();
  });
  for (let each = 0; each < 64; each++) ask();
  await once(AbortSignal.timeout(durationMs), "abort");
  return answered;
}

async function flowTo({ host, port }: Address): Promise<{ value: Socket } & Disposable> {
  const value = createSocket("udp4");
  value.connect(port, host);
  await once(value, "connect");
  return { value, [Symbol.dispose]: () => void value.close() };
}
