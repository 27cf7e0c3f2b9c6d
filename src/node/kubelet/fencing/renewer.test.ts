/** Tests the guard and the renewer together on a simulated host. The test acts as the leader. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fencingTimes } from "#kube/contracts/fencing.ts";
import { SimulatedHost } from "./host.test-support.ts";

const { expiryMs, killMs, endedMs } = fencingTimes;

/**
 * Returns a host that has just renewed its promise. It runs a covered pod, a spared pod, and a pod that need not be
 * unique.
 */
async function healthyHost(): Promise<SimulatedHost> {
  const host = new SimulatedHost();
  await host.boot("local-0");
  for (const name of ["db-0", "local-0", "web"]) assert.equal(await host.startPod(name), true);
  await host.advance(3000);
  assert.equal(host.readiness, "WatchdogReady");
  return host;
}

async function assertRunningWithoutReset(
  host: SimulatedHost,
  running = ["db-0", "local-0", "web"],
): Promise<void> {
  await host.advance(60_000);
  assert.deepEqual([[...host.running].sort(), host.resets], [running, 0]);
}

test("a partitioned node kills its covered pods, does not restart them, and is not reset", async () => {
  const host = await healthyHost();
  host.api.fault = "partitioned";
  await host.advance(expiryMs - 1);
  assert.deepEqual(host.askedToStop, []);
  await host.advance(killMs - expiryMs + 1);
  assert.deepEqual([host.askedToStop, [...host.running]], [["db-0"], ["local-0", "web"]]);
  assert.deepEqual([await host.startPod("db-0"), await host.startPod("local-0")], [false, true]);
  await assertRunningWithoutReset(host, ["local-0", "web"]);
  host.api.fault = undefined;
  await host.advance(5000);
  assert.equal(await host.startPod("db-0"), true);
});

test("only a lasting failure to renew causes a warning", async (t) => {
  const host = await healthyHost();
  const { mock } = t.mock.method(host.logger, "warn");
  const warnings = () => mock.calls.filter((call) => call.arguments[0].startsWith("failed to update")).length;
  for (let outage = 0; outage < 20; outage++) {
    host.api.fault = "partitioned";
    await host.advance(6000);
    host.api.fault = undefined;
    await host.advance(6000);
  }
  assert.equal(warnings(), 0);
  host.api.fault = "partitioned";
  await host.advance(45_000);
  assert.equal(warnings(), 1);
});

test("the deadline counts from when a renewal was sent, not from its response", async () => {
  const host = await healthyHost();
  host.api.responseDelayMs = 3500;
  await host.advance(3000);
  host.api.fault = "partitioned";
  await host.advance(killMs);
  assert.equal(host.running.has("db-0"), false);
});

test("the first promise is enforced even if the response is lost", async () => {
  const host = new SimulatedHost();
  await host.boot(undefined);
  await host.startPod("db-0");
  host.api.fault = "responses lost";
  await host.requestFencing("");
  host.api.fault = "partitioned";
  assert.equal((await host.promise())?.state, "promised");
  await host.advance(killMs);
  assert.equal(host.running.size, 0);
});

test("after a lost response, a pod is spared only if both promises spare it", async () => {
  const host = await healthyHost();
  host.api.fault = "responses lost";
  await host.requestFencing("db-0");
  host.api.fault = "partitioned";
  await assertRunningWithoutReset(host, ["web"]);
});

test("a renewal whose response is lost counts once it is read back, from when it was sent", async () => {
  const host = await healthyHost();
  host.api.fault = "responses lost";
  await host.advance(3000);
  host.api.fault = "partitioned";
  await host.advance(expiryMs - 1);
  assert.deepEqual(host.askedToStop, []);
  await host.advance(killMs - expiryMs + 1);
  assert.equal(host.running.has("db-0"), false);
});

test("a node keeps its pods while writes are slow, also when Trivet stops during a renewal", async () => {
  const host = await healthyHost();
  host.api.responseDelayMs = 4500;
  await assertRunningWithoutReset(host);
  await host.stopProcess("close");
  assert.deepEqual([await host.promise(), host.askedToStop], [undefined, []]);
});

test("the host resets in time if the process hangs at any point and is killed just before the watchdog fires", async () => {
  for (let hangsAtMs = 0; hangsAtMs < killMs; hangsAtMs += 1500) {
    const host = await healthyHost();
    host.api.fault = "partitioned";
    await host.advance(hangsAtMs);
    host.hang();
    const hungMs = host.resetInMs - 1;
    await host.advance(hungMs);
    host.crash();
    await host.advance(endedMs - hangsAtMs - hungMs);
    assert.equal(host.resets, 1, `hung at ${hangsAtMs} ms`);
  }
});

test("the host resets if a pod cannot be killed", async () => {
  const host = await healthyHost();
  host.canKill = false;
  host.api.fault = "partitioned";
  await host.advance(endedMs);
  assert.equal(host.resets, 1);
});

test("a crash is harmless if the process restarts in time or no pod is covered", async () => {
  const host = await healthyHost();
  host.crash();
  await host.advance(14_000);
  host.startProcess();
  await assertRunningWithoutReset(host);
  await host.requestFencing("db-0,local-0");
  host.crash();
  await assertRunningWithoutReset(host);
});

test("restarts during a partition do not extend the deadline", async () => {
  const host = await healthyHost();
  host.api.fault = "partitioned";
  for (let round = 0; round < 4; round++) {
    host.crash();
    await host.advance(2000);
    host.startProcess();
    await host.advance(4000);
  }
  assert.equal(host.running.has("db-0"), false);
  await assertRunningWithoutReset(host, ["local-0", "web"]);
});

test("a process that starts after the promise expired kills the covered pods first", async () => {
  const host = await healthyHost();
  host.api.fault = "partitioned";
  await host.advance(expiryMs - 1000);
  host.crash();
  await host.advance(1000);
  host.startProcess();
  assert.equal(host.running.has("db-0"), false);
});

test("after a reboot, no unique pod starts until the cluster responds", async () => {
  const host = await healthyHost();
  host.api.fault = "partitioned";
  host.reset();
  host.startProcess();
  await host.advance(1000);
  assert.deepEqual([await host.startPod("db-0"), await host.startPod("web")], [false, true]);
});

for (const [setting, spared] of [
  ["enabled", "local-0"],
  ["disabled meanwhile", undefined],
]) {
  test(`a fenced node reports that it is clean and never restarts a deleted pod: fencing ${setting}`, async () => {
    const host = await healthyHost();
    // No time has passed for the node, as in a virtual machine that was paused.
    await host.setState("fenced");
    await host.requestFencing(spared);
    await host.advance(5000);
    assert.deepEqual([(await host.promise())?.state, host.readiness], ["clean", "Fenced"]);
    assert.deepEqual([[...host.running], await host.startPod("db-1")], [["local-0", "web"], false]);
    await host.deleteWithoutWatchEvent("db-0");
    await host.setState("promised");
    await host.advance(5000);
    for (const name of ["db-0", "db-1", "db-2"]) await host.startPod(name);
    await assertRunningWithoutReset(host, ["db-1", "db-2", "local-0", "web"]);
  });
}

test("stopping Trivet withdraws the promise and leaves the pods running", async () => {
  const host = await healthyHost();
  await host.stopProcess("close");
  assert.deepEqual([await host.promise(), host.readiness], [undefined, "Stopped"]);
  await assertRunningWithoutReset(host);
});

test("a failed withdrawal or a host shutdown stops the covered pods and leaves the promise in place", async () => {
  for (const method of ["close", "shutDown"] as const) {
    const host = await healthyHost();
    if (method === "close") host.api.fault = "partitioned";
    await host.stopProcess(method);
    assert.deepEqual([(await host.promise())?.state, host.askedToStop], ["promised", ["db-0"]]);
    await assertRunningWithoutReset(host, ["local-0", "web"]);
  }
});

test("a node whose watchdog fails withdraws its promise, keeps its pods, and promises again after recovery", async () => {
  const host = await healthyHost();
  host.hasWatchdog = false;
  await assertRunningWithoutReset(host);
  assert.deepEqual([await host.promise(), host.readiness], [undefined, "NoWatchdog"]);
  assert.equal(await host.startPod("db-1"), true);
  host.hasWatchdog = true;
  await host.advance(35_000);
  assert.equal((await host.promise())?.state, "promised");
});
