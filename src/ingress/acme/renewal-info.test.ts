import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { createServer } from "node:https";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { listen } from "#lib/http/loopback-servers.test-support.ts";
import { createAuthority, issue } from "#cluster/pki/signing.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { keyPairOf } from "../control/certificates.ts";
import type { DatedKeyPair } from "../control/certificates.ts";
import { certificateIdOf, fetchRenewalWindow, RenewalSchedule } from "./renewal-info.ts";

const authority = await createAuthority("ca", 90);
const { certificate: cert, key } = await issue(authority, {
  commonName: "acme",
  hosts: ["127.0.0.1"],
  usages: ["server"],
  validDays: 90,
});
const pair = keyPairOf({ metadata: {}, data: { "tls.crt": cert, "tls.key": key } }) as DatedKeyPair;
const timeAt = (percent: number): number =>
  pair.notBeforeMs + ((pair.notAfterMs - pair.notBeforeMs) * percent) / 100;
const percentOf = (timeMs: number): number =>
  Math.round(((timeMs - timeAt(0)) / (timeAt(100) - timeAt(0))) * 100);

async function start(t: TestContext) {
  const state = { offersInfo: true, status: 200, window: [0, 0], retryAfter: "", polls: 0, warnings: 0 };
  const https = createServer({ cert, key }, (request, response) => {
    const renewalInfo = state.offersInfo ? `${url}/info/` : undefined;
    if (request.url !== `/info/${certificateIdOf(pair)}`)
      return response.end(JSON.stringify({ newNonce: url, newAccount: url, newOrder: url, renewalInfo }));
    state.polls++;
    const [from, to] = state.window.map((percent) => new Date(timeAt(percent)));
    response.writeHead(state.status, { "retry-after": state.retryAfter });
    return response.end(JSON.stringify({ suggestedWindow: { start: from, end: to } }));
  });
  const url: string = `https://127.0.0.1:${await listen(t, https)}`;
  let elapsedMs = 0;
  const clock = Object.assign(new SimulatedClock(), { monotonicMs: () => elapsedMs });
  const logger = {
    debug() {},
    info() {},
    warn: () => {
      state.warnings++;
    },
    error() {},
  };
  const schedule = new RenewalSchedule({ clock, logger }, fetchRenewalWindow);
  /** Returns the percentage of the lifetime at which the certificate is due. */
  async function dueAfter(minutes: number, change: Partial<typeof state> = {}): Promise<number> {
    Object.assign(state, change);
    elapsedMs += minutes * 60_000;
    await schedule.refresh({ directory: url, authorities: authority.certificate }, [pair], t.signal);
    return percentOf(schedule.renewalTimeMs(pair));
  }
  return { state, dueAfter };
}

test("a certificate's ID consists of its authority's key identifier and its serial number", () => {
  const [keyId, serial] = certificateIdOf(pair)!
    .split(".")
    .map((part) => Buffer.from(part, "base64url"));
  assert.equal(keyId?.length, 20);
  assert.ok(new X509Certificate(authority.certificate).raw.includes(keyId));
  assert.equal(BigInt(`0x${serial?.toString("hex")}`), BigInt(`0x${new X509Certificate(cert).serialNumber}`));
});

test("the window decides, unless it is missing, invalid or too late", async (t) => {
  const { state, dueAfter } = await start(t);
  assert.equal(await dueAfter(0, { offersInfo: false }), 67);
  assert.equal(await dueAfter(360, { offersInfo: true, window: [20, 10] }), 67);
  assert.equal(await dueAfter(360, { window: [99, 120] }), 75);
  assert.equal(await dueAfter(360, { window: [10, 10.4] }), 10);
  assert.equal(await dueAfter(360, { status: 503 }), 10);
  assert.equal(state.warnings, 2);
});

test("Retry-After sets the interval, between a minute and a day", async (t) => {
  const { state, dueAfter } = await start(t);
  for (const [retryAfter, minutes] of [
    ["", 360],
    ["600", 10],
    ["0", 1],
    ["9999999", 1440],
  ] as const) {
    await dueAfter(1440, { retryAfter, window: [10, 20], polls: 0 });
    await dueAfter(minutes - 0.5);
    assert.equal(state.polls, 1, retryAfter);
    await dueAfter(0.5);
    assert.equal(state.polls, 2, retryAfter);
  }
});
