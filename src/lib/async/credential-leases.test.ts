import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { CredentialLeases } from "./credential-leases.ts";
import { systemClock } from "./system-clock.ts";

/** Opens one request at time 0. */
function openRequest(t: TestContext, isValid: () => Promise<boolean>) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const leases = new CredentialLeases({ ...systemClock, monotonicMs: () => Date.now() }, isValid);
  const credential = leases.acquire("token");
  async function runUntil(timeMs: number): Promise<void> {
    for (; Date.now() < timeMs; await setImmediate()) t.mock.timers.tick(10);
  }
  return { leases, credential, runUntil, close: credential.onRevoke(() => {}) };
}

const unavailable = (): Promise<boolean> => Promise.reject(new Error("no quorum"));

for (const [outcome, check] of Object.entries({
  "rejects the token": async (): Promise<boolean> => false,
  fails: unavailable,
  hangs: () => new Promise<boolean>(() => {}),
}))
  test(`a request is aborted within two seconds if the check ${outcome}`, async (t) => {
    const { credential, runUntil } = openRequest(t, async () => Date.now() <= 5000 || check());
    await runUntil(5000);
    assert.equal(credential.isRevoked, false);
    await runUntil(6900);
    assert.equal(credential.isRevoked, true);
  });

test("a request survives a leader election", async (t) => {
  const { credential, runUntil } = openRequest(t, async () => Date.now() > 1400 || unavailable());
  await runUntil(5000);
  assert.equal(credential.isRevoked, false);
});

test("a token without open requests is not checked, and can be used again", async (t) => {
  let checks = 0;
  const { leases, close, runUntil } = openRequest(t, async () => ++checks > 0);
  close();
  await runUntil(5000);
  assert.deepEqual([checks, leases.acquire("token").isRevoked], [0, false]);
});
