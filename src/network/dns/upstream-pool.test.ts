/** Tests failover in simulated time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decode, encode } from "dns-packet";

import { systemRandom } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { UpstreamPool } from "./upstream-pool.ts";

const never = 60_000;

test("a silent server delays one lookup, and is preferred again after it recovers", async () => {
  let firstMs = never;
  const lookUp = simulate({ first: () => firstMs, second: () => 10 });
  assert.deepEqual([await lookUp(), await lookUp()], ["second after 1210", "second after 10"]);
  firstMs = 50;
  assert.equal(await lookUp(), "first after 50");
});

test("the health checks end when a server is no longer used", async () => {
  const clock = new SimulatedClock();
  await simulate({ first: () => never }, { clock })();
  await clock.runUntil(700_000, () => 0);
  const { timers } = clock;
  await clock.runUntil(800_000, () => 0);
  assert.equal(clock.timers, timers);
});

test("a slow domain does not cost the first server its place", async () => {
  const delays: Record<string, number> = { slow: 1500, lame: never };
  const lookUp = simulate({ first: (name) => delays[name] ?? 50, second: () => 10 });
  assert.equal(await lookUp("slow"), "first after 1500");
  assert.equal(await lookUp("lame"), "second after 2010");
  assert.equal(await lookUp(), "first after 50");
});

test("a server that knows only private names still answers them after it fails the health check", async () => {
  const lookUp = simulate({ first: (name) => (name === "private" ? 1 : never), second: () => 10 });
  assert.deepEqual(
    [await lookUp(), await lookUp("private"), await lookUp()],
    ["second after 1210", "first after 1", "second after 10"],
  );
});

test("a slow first server is waited for, unless the servers are queried in parallel", async () => {
  const servers = { first: () => 300, second: () => 10 };
  assert.equal(await simulate(servers)(), "first after 300");
  assert.equal(await simulate(servers, { isParallel: true })(), "second after 10");
});

test("a late response is accepted while later servers are tried", async () => {
  const lookUp = simulate({ first: () => 4000, second: () => never });
  assert.deepEqual([await lookUp(), await lookUp()], ["first after 4000", "first after 4000"]);
});

test("a lookup fails before the client gives up, and the next one reaches the remaining servers", async () => {
  const silent = (): number => never;
  const lookUp = simulate({ a: silent, b: silent, c: silent, d: silent, e: () => 10 });
  assert.deepEqual([await lookUp(), await lookUp()], ["none after 4500", "e after 10"]);
});

/** Each server is a function from a name to the delay of its response. Lookups are ten seconds apart. */
function simulate(
  servers: Record<string, (name: string) => number>,
  { clock = new SimulatedClock(), isParallel = false } = {},
): (name?: string) => Promise<string> {
  const pool = new UpstreamPool({
    isParallel: () => isParallel,
    clock,
    random: systemRandom,
    logger: silentLogger,
    exchange: (server, packet, signal) =>
      new Promise((resolve, reject) => {
        const reply = {
          bytes: Buffer.from(server),
          ttlOffsets: [],
          ttlSeconds: 0,
          truncated: false,
          rcode: 0,
        };
        clock.setTimer(servers[server]!(decode(packet).questions![0]!.name), () => resolve(reply));
        signal.addEventListener("abort", reject);
      }),
  });
  return async (name = "www") => {
    await clock.runUntil(clock.monotonicMs() + 5_000, () => 0);
    const startMs = clock.monotonicMs();
    const outcome = pool
      .query(Object.keys(servers), encode({ questions: [{ type: "A", name }] }))
      .then((reply) => `${reply?.bytes.toString() ?? "none"} after ${clock.monotonicMs() - startMs}`);
    await clock.runUntil(startMs + 5_000, () => 0);
    return outcome;
  };
}
