import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { HostWatchdog } from "./watchdog.ts";

interface Device {
  identity?: string;
  nowayout?: string | undefined;
  state?: string;
  shortestSeconds?: number;
}

const softdog: Device = { identity: "Software Watchdog" };

/** Returns the selected device or the error message. Asserts that the search leaves no device armed. */
async function find(present: Device[], loadable?: Device): Promise<string> {
  const all = [...present];
  const at = (name: string): Device => ({ nowayout: "0", ...all[Number(name.at(-1))] });
  const armed = new Set<string>();
  const found = await new HostWatchdog(new SimulatedClock(), silentLogger, {
    list: () => all.map((_, index) => `watchdog${index}`),
    attribute: (name, attribute) => at(name)[attribute],
    loadSoftdog: () =>
      loadable ? Promise.resolve(all.push(loadable)) : Promise.reject(new Error("no module")),
    open(name) {
      armed.add(name);
      return {
        feed: (seconds) =>
          assert.ok(seconds >= (at(name).shortestSeconds ?? 1), `unsupported timeout of ${seconds} s`),
        disarm: () => {
          if (at(name).nowayout === "0") armed.delete(name);
        },
      };
    },
  })
    .find()
    .catch(({ message }: Error) => message);
  assert.deepEqual([...armed], []);
  return found;
}

test("prefers a hardware watchdog, and loads softdog if there is none", async () => {
  assert.equal(await find([softdog, {}]), "watchdog1");
  assert.equal(await find([], softdog), "watchdog0");
});

test("falls back to softdog if a device is unusable, or reports the device's problem", async () => {
  const cases: [Device, RegExp][] = [
    [{ state: "active" }, /watchdog0: the device is in use.*"modprobe softdog" failed/],
    [{ nowayout: "1" }, /nowayout is set/],
    [{ nowayout: undefined }, /CONFIG_WATCHDOG_SYSFS/],
    [{ shortestSeconds: 30 }, /unsupported timeout of 4 s/],
  ];
  for (const [device, expected] of cases) {
    assert.equal(await find([device], softdog), "watchdog1");
    assert.match(await find([device]), expected);
  }
});
