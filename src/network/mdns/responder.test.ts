/** Runs the responders of several nodes on a simulated link. Every packet passes through the real codec. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decode, encode } from "dns-packet";
import type { Packet } from "dns-packet";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { fuzzParsers } from "#lib/testing/fuzz.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { SeededRandom } from "#sim/seeded-random.ts";
import { addressOf, addressRecord, probeFor, responseFor, sign, ttlOf } from "./records.ts";
import { Responder } from "./responder.ts";
import type { Endpoint } from "./responder.ts";

const name = "web.local";
const [a, b, c] = ["192.0.2.1", "192.0.2.2", "2001:db8::3"] as const;
const neighbour = { address: "192.0.2.99", port: 5353 };
const query: Packet = { type: "query", questions: [{ name: "Web.local", type: "A" }] };
const claimOf = (address: string): Packet => ({
  type: "response",
  answers: [addressRecord(name, address, 120, true)],
});
const probeOf = (address: string): Packet => ({
  type: "query",
  ...probeFor(name, { addresses: [address], isPartial: false }),
});

class Lan {
  readonly clock = new SimulatedClock();
  readonly nodes: Responder[];
  /** The packets that the nodes have sent. */
  sent: Packet[] = [];
  /** A neighbour that has the name, and answers every query for it. */
  hasHolder = false;

  constructor(count: number, seed = 1, clusterOf = (_index: number) => "cluster") {
    this.nodes = Array.from({ length: count }, (_, index) => {
      const send = (packet: Packet, to?: Endpoint): void => {
        this.sent.push(packet);
        if (to === undefined) this.multicast(packet, { address: `192.0.2.${index + 1}`, port: 5353 });
        else encode(packet);
      };
      const random = new SeededRandom(seed, String(index));
      const options = { subnets: ["192.0.2.0/24"], clock: this.clock, random, send, onConflictsChange() {} };
      return new Responder({ ...options, cluster: clusterOf(index) });
    });
  }

  multicast(packet: Packet, from: Endpoint = neighbour): void {
    const bytes = encode(packet);
    this.clock.setTimer(1, () => {
      for (const node of this.nodes) node.receive(decode(bytes), from);
      if (this.hasHolder && packet.type === "query") this.multicast(claimOf(neighbour.address));
    });
  }

  publish(addresses: string[], revision: number, nodes = this.nodes, isPartial = false): void {
    for (const node of nodes)
      node.publish(new Map(addresses.length > 0 ? [[name, { addresses, isPartial }]] : []), revision);
  }

  /** Returns what the nodes sent in that time: "probe", or the addresses, with a minus sign if they are withdrawn. */
  run(ms: number): string[] {
    const untilMs = this.clock.monotonicMs() + ms;
    while (this.clock.time.step(untilMs));
    return this.sent.splice(0).flatMap(({ type, answers = [] }) => {
      const records = answers.map((each) => `${ttlOf(each) === 0 ? "-" : ""}${addressOf(each)}`);
      return type === "query" ? "probe" : records.join(" ") || [];
    });
  }

  ask(packet = query, from: Endpoint = neighbour): string[] {
    this.multicast(packet, from);
    return this.run(3000);
  }
}

function established(count: number, addresses: string[] = [a, b]): Lan {
  const lan = new Lan(count);
  lan.publish(addresses, 1);
  lan.run(5000);
  return lan;
}

test("a name is probed three times, announced twice, and then sent only on request", () => {
  const lan = new Lan(1);
  lan.publish([a, c], 1);
  lan.multicast(query);
  assert.deepEqual(lan.run(3_600_000), ["probe", "probe", "probe", `${a} ${c}`, `${a} ${c}`]);
  assert.deepEqual(lan.ask(), [`${a} ${c}`]);
  assert.deepEqual(lan.ask({ ...query, answers: [addressRecord(name, a, 9, false)] }), [], "a known answer");
});

test("one of the nodes answers a query, and a flood of queries gets one response per second at most", () => {
  assert.deepEqual(established(3).ask(), [`${a} ${b}`]);
  const lan = established(1);
  const responses = Array.from({ length: 500 }, () => (lan.multicast(query), lan.run(10))).flat();
  assert.ok(responses.length <= 5, responses.join());
});

test("a plain DNS client gets a unicast response, and a sender off the link gets none", () => {
  const lan = established(1);
  assert.deepEqual(lan.ask(query, { ...neighbour, port: 4000 }), [`${a} ${b}`]);
  assert.deepEqual(lan.ask(query, { ...neighbour, port: 0 }), []);
  for (const port of [4000, 5353]) assert.deepEqual(lan.ask(query, { address: "198.51.100.1", port }), []);
});

test("a failed address is withdrawn immediately, unless the node may itself be cut off", () => {
  const lan = established(1);
  lan.publish([a], 1, lan.nodes, true);
  assert.deepEqual(lan.run(5000), [a, a]);
  lan.publish([a], 1);
  assert.deepEqual(lan.run(0), [`-${b} ${a}`]);
});

test("a node that misses a deletion does not answer for the name", () => {
  const lan = established(2);
  lan.publish([], 2, lan.nodes.slice(1));
  assert.deepEqual(lan.run(5000), [`-${a} -${b}`, `-${a} -${b}`]);
  for (let time = 0; time < 100; time++)
    assert.deepEqual(
      [...lan.ask(), ...lan.ask(query, { ...neighbour, port: 4000 })].filter((each) => each !== "probe"),
      [],
    );
});

test("a name is defended against a later probe, and a reflected response is no conflict", () => {
  const lan = established(1);
  assert.deepEqual(lan.ask(probeOf(neighbour.address)), [`${a} ${b}`]);
  assert.deepEqual(
    lan.ask({ type: "response", ...responseFor(name, { addresses: [a, b], isPartial: false }) }),
    [],
  );
});

test("a name that a neighbour turns out to have is given up, and is taken only long after the neighbour has left", () => {
  const lan = established(1);
  lan.hasHolder = true;
  assert.deepEqual(lan.ask(claimOf(neighbour.address)), ["probe", `-${a} -${b}`, `-${a} -${b}`]);
  assert.deepEqual(lan.nodes[0]!.conflicts, [{ name, holder: neighbour.address }]);
  lan.hasHolder = false;
  assert.deepEqual(lan.run(20_000), []);
  assert.deepEqual([...lan.ask(probeOf("192.0.2.0")), ...lan.run(20_000)], [], "the neighbour restarts");
  assert.equal(lan.run(20_000).at(-1), `${a} ${b}`);
  assert.deepEqual(lan.nodes[0]!.conflicts, []);
});

test("of two clusters that probe at the same time, exactly one gets the name", async () => {
  await fc.assert(
    fc.property(
      fc.nat(),
      fc.nat(1000),
      fc.shuffledSubarray([a, b, c], { minLength: 2 }),
      (seed, delayMs, addresses) => {
        const lan = new Lan(4, seed, (index) => `cluster ${index >> 1}`);
        lan.publish([addresses[0]!], 1, lan.nodes.slice(0, 2));
        const early = lan.run(delayMs);
        lan.publish([addresses[1]!], 1, lan.nodes.slice(2));
        const announced = new Set([...early, ...lan.run(100_000)].filter((each) => each !== "probe"));
        assert.equal(announced.size, 1, [...announced].join());
        assert.match(lan.nodes.map(({ conflicts }) => conflicts.length).join(""), /^(0011|1100)$/);
      },
    ),
  );
});

test("whatever the order of updates, nodes never fight, never take a neighbour's name, and end with the last table", async () => {
  const step = fc.record({
    addresses: fc.subarray<string>([a, b, c]),
    lagsMs: fc.array(fc.nat(1500), { minLength: 3, maxLength: 3 }),
  });
  await fc.assert(
    fc.property(fc.nat(), fc.boolean(), fc.array(step, { minLength: 1 }), (seed, hasHolder, steps) => {
      const lan = new Lan(3, seed);
      lan.hasHolder = hasHolder;
      const sent: string[] = [];
      for (const [index, { addresses, lagsMs }] of steps.entries())
        for (const [position, node] of lan.nodes.entries()) {
          lan.publish(addresses, index + 1, [node]);
          lan.multicast(query);
          sent.push(...lan.run(lagsMs[position]!));
          if (!hasHolder) assert.deepEqual(node.conflicts, []);
        }
      sent.push(...lan.run(10_000));
      const last = steps.at(-1)!.addresses.join(" ");
      if (hasHolder)
        assert.deepEqual(
          sent.filter((each) => each !== "probe"),
          [],
        );
      else assert.deepEqual([lan.run(100_000), [...new Set(lan.ask())].join()], [[], last]);
    }),
    { numRuns: 300 },
  );
});

fuzzParsers(2000, {
  "an mDNS packet": {
    seeds: [
      query,
      probeOf(c),
      claimOf(a),
      sign(
        { type: "response", ...responseFor(name, { addresses: [a, c], isPartial: false }) },
        { cluster: "cluster", revision: 1, sender: "x" },
      ),
    ].map((each) => encode(each)),
    tokens: ["\xc0\x0c", "\x03web\x05local\0", "\0\x1c", "\0\x29", "\0\x2f"],
    maxBytes: 9000,
    parse(_, bytes) {
      let packet: Packet;
      try {
        packet = decode(bytes);
      } catch {
        // The library drops such a packet.
        return;
      }
      const probing = new Lan(1);
      probing.publish([a], 1);
      probing.run(300);
      for (const lan of [probing, established(1)]) {
        for (const port of [5353, 4000]) lan.nodes[0]!.receive(packet, { ...neighbour, port });
        lan.run(100_000);
        assert.equal(lan.ask().length, 1, "the name is answered again");
      }
    },
  },
});
