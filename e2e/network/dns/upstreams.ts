/** Simulates imperfect upstream DNS servers. All addresses in their answers are in 127.9.0.0/24. */
import { setTimeout as delay } from "node:timers/promises";
import { decode, encode } from "dns-packet";

import type { MessageHandler } from "#network/dns/listener.ts";
import { rcodes, writeRejection } from "#network/dns/message.ts";

export const healthy: MessageHandler = (query) => reply(query, 1);
const silent: MessageHandler = () => new Promise(() => {});
const refusing: MessageHandler = (query) => reply(query, 0, rcodes.REFUSED);
const failing: MessageHandler = (query) => reply(query, 0, rcodes.SERVFAIL);
const truncatedFlag = 1 << 9;

/** The servers of each scenario, in order. Undefined is a closed port. */
export const scenarios: Record<string, () => (MessageHandler | undefined)[]> = {
  healthy: () => [healthy],
  "first is silent": () => [silent, healthy],
  "first two are silent": () => [silent, silent, healthy],
  "first has a closed port": () => [undefined, healthy],
  "first refuses": () => [refusing, healthy],
  "first refuses with only a header": () => [
    (query) => writeRejection(decode(query).id!, "REFUSED"),
    healthy,
  ],
  "first fails": () => [failing, healthy],
  "first takes 0.3 s": () => [slow(300), healthy],
  "first takes 1.5 s": () => [slow(1500), healthy],
  "only server takes 2.5 s": () => [slow(2500)],
  "each first datagram is lost": () => [lossy()],
  truncates: () => [large((query) => reply(query, 5, truncatedFlag))],
  "truncates within a record": () => [large((query) => reply(query, 100, truncatedFlag).subarray(0, 512))],
  "large datagrams are lost": () => [large(silent)],
  "first truncates and has no TCP": () => [
    (query, transport) => (transport === "udp" ? reply(query, 0, truncatedFlag) : undefined),
    healthy,
  ],
};

function slow(delayMs: number): MessageHandler {
  return (query) => delay(delayMs, reply(query, 1));
}

function lossy(): MessageHandler {
  const seen = new Set<string>();
  return (query) => {
    const key = JSON.stringify(decode(query).questions);
    return seen.has(key) ? reply(query, 1) : void seen.add(key);
  };
}

function large(overUdp: MessageHandler): MessageHandler {
  return (query, transport, client) =>
    transport === "udp" && decode(query).questions![0]!.type === "A"
      ? overUdp(query, transport, client)
      : reply(query, 100);
}

function reply(query: Buffer, addresses: number, flags = 0): Buffer {
  const { id, questions = [] } = decode(query);
  const { name, type } = questions[0]!;
  const answers = Array.from({ length: type === "A" ? addresses : 0 }, (_, index) => ({
    type: "A" as const,
    name,
    ttl: 30,
    data: `127.9.0.${index + 1}`,
  }));
  return encode({ id, type: "response", flags: flags | (1 << 8) | (1 << 7), questions, answers });
}
