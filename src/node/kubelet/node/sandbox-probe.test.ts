import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { SandboxProbe } from "./sandbox-probe.ts";

test("the sandbox and the cgroup of a successful probe are removed even if the first attempts fail", async (t) => {
  const sandboxes = new Set<string>();
  const results: (string | undefined)[] = [];
  let [started, removals, destructions, hasCgroup] = [0, 0, 0, false];
  const context = {
    clock: systemClock,
    logger: { warn() {}, error() {} },
    cni: { prepareSandbox() {}, hasOtherPlugins: () => true },
    cgroups: {
      podPath: () => "/probe",
      create: () => (hasCgroup = true),
      destroy() {
        hasCgroup = ++destructions < 2;
        return !hasCgroup;
      },
    },
    runtime: {
      listSandboxes: () => Array.from(sandboxes, (id) => ({ id })),
      runSandbox: () => sandboxes.add(String(started++)),
      stopSandbox() {},
      removeSandbox(id: string) {
        if (++removals < 3) throw new Error("containerd has restarted");
        sandboxes.delete(id);
      },
    },
  };
  const probe = new SandboxProbe(context as never, (problem) => results.push(problem));
  t.after(() => probe.close());
  probe.start();
  await until(() => started > 0 && !hasCgroup, "the clean-up");
  assert.deepEqual([sandboxes.size, started, results], [0, 1, [undefined]]);
});
