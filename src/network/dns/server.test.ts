/** Tests the whole server over loopback sockets, with a fake upstream server. */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { connect } from "node:net";
import { buffer } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { AUTHENTIC_DATA, CHECKING_DISABLED, decode, encode, streamEncode } from "dns-packet";
import type { Answer, DecodedPacket, Packet } from "dns-packet";

import { freePort } from "#lib/testing/free-port.test-support.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { Forwarder } from "./forwarder.ts";
import { listen } from "./listener.ts";
import { createResolver } from "./resolver.ts";
import { truncate } from "./raw-reply.ts";
import type { Service, ZoneView } from "./zone.ts";

const address = "127.0.0.1";
const manyAddresses = Array.from({ length: 200 }, (_, at) => `10.42.${1 + (at >> 7)}.${at & 127}`);
const service = (name: string, spec: object): Service => ({
  metadata: { uid: "1", name, namespace: "shop" },
  spec,
});
const services = new Map(
  [
    service("web", { clusterIP: "10.43.0.100", clusterIPs: ["10.43.0.100"], ports: [{ port: 80 }] }),
    service("crowd", { clusterIP: "None", clusterIPs: ["None"] }),
    service("ping", { type: "ExternalName", externalName: "pong.shop.svc.cluster.local" }),
    service("pong", { type: "ExternalName", externalName: "ping.shop.svc.cluster.local" }),
    service("docs", { type: "ExternalName", externalName: "outside.example" }),
  ].map((each) => [each.metadata.name, each]),
);
const view: ZoneView = {
  service: (_namespace, name) => services.get(name),
  slices: () => [
    {
      metadata: { name: "web", uid: "1", namespace: "default" },
      addressType: "IPv4",
      endpoints: manyAddresses.map((ip) => ({ addresses: [ip] })),
    },
  ],
  namespaceExists: () => true,
  servicesByAddress: () => [],
  slicesByAddress: () => [],
};

let synced = true;
let mayForward: boolean | undefined = true;
let upstreamQueries = 0;
let port = 0;
const closers: (() => Promise<void>)[] = [];

before(async () => {
  const upstreamPort = await freePort();
  const upstream = await listen(address, upstreamPort, async (message, transport) => {
    upstreamQueries++;
    const query = decode(message);
    const [question] = query.questions!;
    const answers: Answer[] =
      question!.name.toLowerCase() === "missing.example"
        ? []
        : question!.name === "big.example"
          ? manyAddresses.map((data) => ({ type: "A", name: question!.name, ttl: 60, data }))
          : [{ type: "A", name: question!.name, ttl: 60, data: "192.0.2.1" }];
    const flags = query.flags! | (1 << 7) | (question!.name === "refused.example" ? 5 : 0);
    const reply = encode({ id: query.id!, type: "response", flags, questions: [question!], answers });
    return transport === "udp" && reply.length > 512 ? truncate(reply, 512) : reply;
  });
  port = await freePort();
  const silent = createSocket("udp4");
  await new Promise<void>((resolve) => silent.bind(0, address, resolve));
  const server = await listen(
    address,
    port,
    createResolver({
      view,
      zone: { clusterDomain: "cluster.local", dnsServiceIP: "10.43.0.10", ttlSeconds: 5 },
      isSynced: () => synced,
      mayForward: async () => mayForward,
      forwarder: new Forwarder({
        upstreams: [`${address}:${upstreamPort}`],
        clock: systemClock,
        random: systemRandom,
        logger: silentLogger,
      }),
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
    }),
  );
  closers.push(upstream.close, server.close, () => new Promise((resolve) => silent.close(() => resolve())));
});

after(async () => {
  for (const close of closers) await close();
});

test("a Service's address is returned authoritatively, with the query's letter case", async () => {
  const reply = await queryOverUdp({ questions: [{ type: "A", name: "Web.shop.svc.cluster.local" }] });
  assert.equal(reply.rcode, "NOERROR");
  assert.equal(reply.flag_aa, true);
  assert.deepEqual(
    reply.answers!.map((answer) => [answer.name, "data" in answer && answer.data]),
    [["Web.shop.svc.cluster.local", "10.43.0.100"]],
  );
});

test("no name of a restricted or unknown client reaches an upstream server", async (t) => {
  t.after(() => (mayForward = true));
  const lookUp = async (name: string) => {
    const { rcode, answers } = await queryOverUdp({ questions: [{ type: "A", name }] });
    return [rcode, ...answers!.map(({ type }) => type)].join(" ");
  };
  const before = upstreamQueries;
  for (const [access, rcode] of [
    [false, "NXDOMAIN"],
    [undefined, "SERVFAIL"],
  ] as const) {
    mayForward = access;
    assert.equal(await lookUp("secret.example"), rcode);
    assert.equal(await lookUp("1.2.0.192.in-addr.arpa"), rcode);
    assert.equal(await lookUp("docs.shop.svc.cluster.local"), "NOERROR CNAME");
    assert.equal(await lookUp("web.shop.svc.cluster.local"), "NOERROR A");
  }
  assert.equal(upstreamQueries, before);
});

test("an unknown name returns NXDOMAIN with the zone's SOA", async () => {
  const reply = await queryOverUdp({ questions: [{ type: "A", name: "none.shop.svc.cluster.local" }] });
  assert.equal(reply.rcode, "NXDOMAIN");
  assert.equal(reply.authorities![0]!.type, "SOA");
});

test("a missing record type of an existing name returns NOERROR", async () => {
  const reply = await queryOverUdp({ questions: [{ type: "AAAA", name: "web.shop.svc.cluster.local" }] });
  assert.equal(reply.rcode, "NOERROR");
  assert.equal(reply.answers!.length, 0);
  assert.equal(reply.authorities![0]!.type, "SOA");
});

test("a large response is truncated over UDP and complete over TCP", async () => {
  const questions: Packet["questions"] = [{ type: "A", name: "crowd.shop.svc.cluster.local" }];
  const truncated = await queryOverUdp({ questions });
  assert.equal(truncated.flag_tc, true);
  assert.ok(truncated.sizeBytes <= 512);
  const withEdns = await queryOverUdp({ questions, additionals: [opt(4096)] });
  assert.ok(withEdns.sizeBytes > 512 && withEdns.sizeBytes <= 1232);
  assert.equal(withEdns.additionals![0]!.type, "OPT");
  const whole = await queryOverTcp({ questions });
  assert.equal(whole.answers!.length, manyAddresses.length);
});

test("name compression fits 29 addresses into a response without EDNS", async () => {
  const reply = await queryOverUdp({ questions: [{ type: "A", name: "crowd.shop.svc.cluster.local" }] });
  assert.equal(reply.answers!.length, 29);
  for (const answer of reply.answers!) {
    assert.ok(answer.type === "A" && manyAddresses.includes(answer.data));
    assert.deepEqual([answer.name, answer.ttl], ["crowd.shop.svc.cluster.local", 5]);
  }
});

test("an external name is forwarded once and then served from the cache", async () => {
  upstreamQueries = 0;
  const questions: Packet["questions"] = [{ type: "A", name: "outside.example" }];
  for (const id of [1, 2]) {
    const reply = await queryOverUdp({ id, questions });
    assert.equal(reply.id, id);
    assert.equal(reply.flag_aa, false);
    assert.deepEqual(
      reply.answers!.map((answer) => "data" in answer && answer.data),
      ["192.0.2.1"],
    );
  }
  assert.equal(upstreamQueries, 1);
});

test("a name that is not ASCII shares no cache entry with another name", async () => {
  // In Unicode, the lowercase form of the Kelvin sign is "k".
  for (const name of ["\u212Aube.example", "kube.example"]) {
    const reply = await queryOverUdp({ questions: [{ type: "A", name }] });
    assert.deepEqual(
      reply.answers!.map((answer) => answer.name),
      [name],
    );
  }
});

test("a TCP client that does not read its responses is disconnected", async (t) => {
  const [ownPort, queries, response] = [await freePort(), 1000, Buffer.alloc(60_000)];
  const server = await listen(address, ownPort, () => response);
  t.after(() => server.close());
  // Each query is an empty message. The server queues all responses before this thread can read any.
  const socket = connect({ host: address, port: ownPort }).end(Buffer.alloc(2 * queries));
  let receivedBytes = 0;
  socket.on("data", (chunk: Buffer) => (receivedBytes += chunk.length));
  await new Promise((resolve) => socket.on("error", resolve).on("close", resolve));
  assert.ok(receivedBytes < (queries * response.length) / 2, `received ${receivedBytes} bytes`);
});

test("a TCP client that has closed its side gets the pending response", async () => {
  const query = streamEncode({ type: "query", questions: [{ type: "A", name: "half-closed.example" }] });
  const received = await buffer(connect({ host: address, port }).end(query));
  assert.equal(decode(received.subarray(2)).answers!.length, 1);
});

test("the CD and AD bits are forwarded, and an unchecked response is not reused for other clients", async () => {
  for (const flags of [CHECKING_DISABLED, 0, AUTHENTIC_DATA]) {
    const reply = await queryOverUdp({ flags, questions: [{ type: "A", name: "signed.example" }] });
    assert.equal(reply.flags! & (CHECKING_DISABLED | AUTHENTIC_DATA), flags);
  }
});

test("a truncated upstream response is fetched over TCP", async () => {
  const reply = await queryOverTcp({ questions: [{ type: "A", name: "big.example" }] });
  assert.equal(reply.answers!.length, manyAddresses.length);
  assert.equal((await queryOverUdp({ questions: [{ type: "A", name: "big.example" }] })).flag_tc, true);
});

test("REFUSED from the upstream server is passed on", async () => {
  assert.equal(
    (await queryOverUdp({ questions: [{ type: "A", name: "refused.example" }] })).rcode,
    "REFUSED",
  );
});

test("an ExternalName is followed", async () => {
  const reply = await queryOverUdp({ questions: [{ type: "A", name: "docs.shop.svc.cluster.local" }] });
  assert.deepEqual(
    reply.answers!.map((answer) => [answer.type, "data" in answer && answer.data]),
    [
      ["CNAME", "outside.example"],
      ["A", "192.0.2.1"],
    ],
  );
});

test("a cycle of ExternalNames ends", async () => {
  const reply = await queryOverTcp({ questions: [{ type: "A", name: "ping.shop.svc.cluster.local" }] });
  assert.equal(reply.answers!.length, 9);
});

test("only a standard query is forwarded, over either transport", async () => {
  upstreamQueries = 0;
  for (const send of [queryOverUdp, queryOverTcp])
    for (let opcode = 1; opcode < 16; opcode++) {
      const reply = await send({ flags: opcode << 11, questions: [{ type: "SOA", name: "example" }] });
      assert.equal(reply.rcode, "NOTIMP");
    }
  assert.equal(upstreamQueries, 0);
});

test("an unknown name returns SERVFAIL until the view is synced", async () => {
  synced = false;
  const reply = await queryOverUdp({ questions: [{ type: "A", name: "none.shop.svc.cluster.local" }] });
  synced = true;
  assert.equal(reply.rcode, "SERVFAIL");
});

test("malformed and unsupported queries are rejected", async () => {
  assert.equal((await queryOverUdp({ questions: [] })).rcode, "FORMERR");
  assert.equal((await queryOverUdp({ questions: [{ type: "A", name: "x", class: "CH" }] })).rcode, "REFUSED");
});

type Reply = DecodedPacket & { rcode: string; sizeBytes: number };

function queryOverUdp(packet: Packet): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const socket = createSocket("udp4");
    const timer = setTimeout(() => reject(new Error("query timed out")), 60_000);
    socket.once("message", (bytes) => {
      clearTimeout(timer);
      socket.close();
      resolve(Promise.try(read, bytes));
    });
    socket.send(encode({ id: 7, type: "query", ...packet }), port, address);
  });
}

function queryOverTcp(packet: Packet): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: address, port });
    let received = Buffer.alloc(0);
    socket.setTimeout(60_000, () => reject(new Error("query timed out")));
    socket.on("error", reject);
    socket.on("data", (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      if (received.length < 2 + received.readUInt16BE(0)) return;
      socket.destroy();
      resolve(read(received.subarray(2)));
    });
    const bytes = encode({ id: 7, type: "query", ...packet });
    const length = Buffer.alloc(2);
    length.writeUInt16BE(bytes.length);
    socket.write(Buffer.concat([length, bytes]));
  });
}

function read(bytes: Buffer): Reply {
  return { ...(decode(bytes) as Reply), sizeBytes: bytes.length };
}

function opt(udpPayloadSize: number): Answer {
  return { type: "OPT", name: ".", udpPayloadSize, flags: 0, options: [] } as unknown as Answer;
}
