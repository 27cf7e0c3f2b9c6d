/** Tests the guard on a host whose only watchdog belongs to systemd. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fencingTimes } from "#kube/contracts/fencing.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { ProcessClock } from "#sim/control-plane/machines/process-clock.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { FencingGuard } from "./guard.ts";
import type { GuardState } from "./ports.ts";
import type { OpenWatchdog } from "./watchdog-device.ts";
import { HostWatchdog } from "./watchdog.ts";

class Host {
  holder: "systemd" | "trivet" | undefined = "systemd";
  device = { nowayout: "0", minSeconds: 1, maxSeconds: 600 };
  canKill = true;
  loans = 0;
  readonly #clock = new SimulatedClock();
  #process = new ProcessClock(this.#clock);
  #state: GuardState | undefined;
  #isLent = false;
  #stopsOnExit = false;
  #resetAtMs = Infinity;

  async start(covered: string[] = []): Promise<FencingGuard> {
    const clock = (this.#process = new ProcessClock(this.#clock));
    const watchdog = new HostWatchdog(clock, silentLogger, {
      list: () => ["watchdog0"],
      attribute: (_device, name) => ({ ...this.device, identity: "", state: this.holder && "active" })[name],
      loadSoftdog: () => Promise.reject(new Error("no module")),
      open: () => this.#open(),
      loan: {
        offered: async () => (this.holder === "systemd" ? ["watchdog0"] : []),
        isOutstanding: () => this.#isLent,
        begin: async () => void ([this.#isLent, this.holder, this.loans] = [true, undefined, this.loans + 1]),
        end: async () => void ([this.#isLent, this.holder] = [false, this.holder ?? "systemd"]),
      },
    });
    const store = { load: () => this.#state, save: (state?: GuardState) => void (this.#state = state) };
    const guard = new FencingGuard({
      clock,
      logger: silentLogger,
      watchdog,
      store,
      kill: () => this.canKill,
    });
    await Promise.allSettled([guard.findWatchdog()]);
    guard.prepare(covered, []);
    return guard;
  }

  hang(): void {
    this.#process.kill();
  }

  crash(): void {
    this.hang();
    if (this.holder === "trivet") this.holder = this.#isLent ? undefined : "systemd";
    if (this.#stopsOnExit) this.#resetAtMs = Infinity;
  }

  async resetsWithin(ms: number): Promise<boolean> {
    await this.#clock.runUntil(this.#clock.monotonicMs() + ms, () => 0);
    return this.holder !== "systemd" && this.#resetAtMs <= this.#clock.monotonicMs();
  }

  #open(): OpenWatchdog {
    assert.equal(this.holder, undefined, "the device is busy");
    [this.holder, this.#stopsOnExit] = ["trivet", false];
    return {
      feed: (seconds) => {
        assert.ok(seconds >= this.device.minSeconds && seconds <= this.device.maxSeconds, "bad timeout");
        if (this.#resetAtMs > this.#clock.monotonicMs())
          this.#resetAtMs = this.#clock.monotonicMs() + seconds * 1000;
      },
      stopOnExit: () => void (this.#stopsOnExit = true),
      disarm: () => void ([this.holder, this.#resetAtMs] = [undefined, Infinity]),
    };
  }
}

test("a borrowed watchdog resets the host by the usual deadline, also across a restart", async () => {
  const host = new Host();
  await host.start(["db-0"]);
  host.crash();
  await host.start(["db-0"]);
  host.crash();
  assert.deepEqual([await host.resetsWithin(fencingTimes.endedMs), host.loans], [true, 1]);
});

test("without covered pods, a hang resets the host, but a crash does not", async () => {
  for (const maxSeconds of [15, 600]) {
    const host = new Host();
    host.device.maxSeconds = maxSeconds;
    await host.start();
    assert.equal(await host.resetsWithin(120_000), false);
    host.crash();
    assert.equal(await host.resetsWithin(120_000), false);
    await host.start();
    host.hang();
    assert.equal(await host.resetsWithin(60_000), true);
  }
});

test("systemd gets the watchdog back after a withdrawal or a stop, unless a pod survives", async () => {
  const host = new Host();
  (await host.start(["db-0"])).release();
  assert.deepEqual([await host.resetsWithin(120_000), host.holder], [false, "systemd"]);
  await (await host.start(["db-0"])).close();
  assert.equal(host.holder, "systemd");

  const stuck = new Host();
  stuck.canKill = false;
  const started = await stuck.start(["db-0"]);
  await Promise.all([started.close(), stuck.resetsWithin(6000)]);
  stuck.crash();
  assert.equal(await stuck.resetsWithin(fencingTimes.endedMs - 6000), true);
});

test("an unsuitable device stays with systemd, and is borrowed at most once", async () => {
  for (const [change, expected, loans] of [
    [{ nowayout: "1" }, /nowayout is set/, 0],
    [{ minSeconds: 30 }, /failed to borrow watchdog0 from systemd: bad timeout/, 1],
  ] as const) {
    const host = new Host();
    Object.assign(host.device, change);
    await assert.rejects((await host.start()).findWatchdog(), expected);
    assert.deepEqual([host.holder, host.loans], ["systemd", loans]);
  }
});
