/** Tests that no query or upstream response poisons the cache or exhausts memory, with an upstream server on loopback. */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { decode, encode } from "dns-packet";
import type { Answer } from "dns-packet";

import { systemRandom } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { Forwarder } from "./forwarder.ts";
import { readQuery } from "./message.ts";
import type { Query } from "./message.ts";
import { headerBytes, questionBytes } from "./raw-reply.ts";

const [genuine, forged] = ["192.0.2.1", "198.51.100.1"];

test("a response that differs from the query in any bit of its ID or question, or is cut short, is ignored", async (t) => {
  // The name has a byte that is a letter in Latin-1, and the type HTTPS has the code of "A".
  const question = { type: "UNKNOWN_65" as "A", name: "é.example" };
  const valid = (query: Buffer): Buffer => responseTo(query, forged);
  const sample = encode({ questions: [question] });
  const flip = (at: number, bit: number) => (query: Buffer) => {
    const bytes = valid(query);
    bytes[at]! ^= bit;
    return bytes;
  };
  const cutAt = (length: number) => (query: Buffer) => valid(query).subarray(0, length);
  const forgeries = [flip(2, 0x80), ...valid(sample).keys().map(cutAt)];
  for (const [at, byte] of sample.entries()) {
    const isNameLetter = at < sample.length - 4 && /[a-z]/.test(String.fromCharCode(byte));
    for (const bit of at < 2 || at >= headerBytes ? [1, 2, 4, 8, 16, 32, 64, 128] : [])
      if (!(isNameLetter && bit === 32)) forgeries.push(flip(at, bit));
  }

  let forge = valid;
  const { forwarder, clock } = await setUp(t, (query) => [forge(query), responseTo(query, genuine)]);
  for (const [index, each] of forgeries.entries()) {
    forge = each;
    await clock.runUntil(clock.monotonicMs() + 60_000, () => 0);
    assert.equal(addressIn(await forwarder.resolve(parse(sample))), genuine, `forgery ${index}`);
  }
});

test("each upstream query has its own port, and an ID that neither the client nor Math.random decides", async (t) => {
  t.mock.method(Math, "random", () => 0);
  const { forwarder, received } = await setUp(t, (query) => [responseTo(query, genuine)]);
  await Promise.all(Array.from({ length: 20 }, (_, at) => forwarder.resolve(queryFor(`n${at}.example`))));
  const steps = received.slice(1).map(({ id }, at) => id - received[at]!.id);
  assert.ok(new Set(steps).size > 10);
  assert.ok(new Set(received.map(({ port }) => port)).size >= 20);
});

test("identical queries share one upstream query, whatever their letter case", async (t) => {
  const { forwarder, received } = await setUp(t, (query) => [responseTo(query, genuine)]);
  await Promise.all(["a.example", "a.example", "A.Example"].map((name) => forwarder.resolve(queryFor(name))));
  assert.equal(new Set(received.map(({ id }) => id)).size, 1);
});

test("a bounded number of identical queries waits, and other names still resolve", async (t) => {
  const { forwarder } = await setUp(t, (query) => [responseTo(query, genuine)]);
  for (const name of ["a.example", "b.example"]) {
    const queries = [...Array<Query>(2100).fill(queryFor(name)), queryFor(`other.${name}`)];
    const responses = await Promise.all(queries.map((each) => forwarder.resolve(each)));
    assert.equal(addressIn(responses.pop()), genuine);
    assert.equal(responses.filter(Boolean).length, 2001);
  }
});

test("large responses displace each other from the cache", async (t) => {
  const padding: Answer = { type: "NULL", name: ".", ttl: 2 ** 31 - 1, data: Buffer.alloc(60_000) };
  const { forwarder, received } = await setUp(t, (query) => [responseTo(query, genuine, padding)]);
  const isCached = async (number: number): Promise<boolean> => {
    const before = received.length;
    await forwarder.resolve(queryFor(`n${number}.example`));
    return received.length === before;
  };
  for (let number = 0; number < 200; number++) await isCached(number);
  assert.deepEqual([await isCached(199), await isCached(100), await isCached(0)], [true, true, false]);
});

test("no TTL keeps a response in the cache for more than 30 seconds", async (t) => {
  let address = forged;
  const { forwarder, clock } = await setUp(t, (query) => [responseTo(query, address)]);
  await forwarder.resolve(queryFor("a.example"));
  address = genuine;
  const startMs = clock.monotonicMs();
  for (const [ageMs, expected] of [[29_000, forged] as const, [30_000, genuine] as const]) {
    await clock.runUntil(startMs + ageMs, () => 0);
    assert.equal(addressIn(await forwarder.resolve(queryFor("a.example"))), expected);
  }
});

/** The upstream server sends all datagrams that `respond` returns. */
async function setUp(t: TestContext, respond: (query: Buffer) => Buffer[]) {
  const received: { name: string; id: number; port: number }[] = [];
  const upstream = createSocket("udp4", (query, { port, address }) => {
    received.push({ name: decode(query).questions![0]!.name, id: query.readUInt16BE(0), port });
    for (const datagram of respond(query)) upstream.send(datagram, port, address);
  });
  t.after(() => upstream.close());
  await once(upstream.bind(0, "127.0.0.1"), "listening");
  const clock = new SimulatedClock();
  const forwarder = new Forwarder({
    upstreams: [`127.0.0.1:${upstream.address().port}`],
    clock,
    random: systemRandom,
    logger: silentLogger,
  });
  return { forwarder, clock, received };
}

function queryFor(name: string): Query {
  return parse(encode({ id: 7, questions: [{ type: "A", name }] }));
}

function parse(bytes: Buffer): Query {
  return readQuery(bytes) as Query;
}

function responseTo(query: Buffer, data: string, ...more: Answer[]): Buffer {
  const answers: Answer[] = [{ type: "A", name: ".", ttl: 2 ** 31 - 1, data }, ...more];
  const bytes = encode({ id: query.readUInt16BE(0), type: "response", answers });
  bytes.writeUInt16BE(1, 4);
  return Buffer.concat([bytes.subarray(0, headerBytes), questionBytes(query), bytes.subarray(headerBytes)]);
}

function addressIn(response: Buffer | undefined): unknown {
  const [answer] = (response && decode(response).answers) ?? [];
  return answer && "data" in answer && answer.data;
}
