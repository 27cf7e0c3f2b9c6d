/**
 * Holds an idle node to its budgets for loaded code and live heap. Unlike resident memory, these do not depend on the
 * machine. Before you raise one, see "Memory" in src/main/README.md.
 */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { pods } from "#kube/kinds/resources.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { Kubectl, launcher, must, skipUnlessRoot, waitFor } from "../harness/harness.ts";

const budgetsKib = {
  main: { code: 3250, heap: 31_100 },
  replica: { code: 340, heap: 9000 },
};

/** Runs in each thread of the node, and reports when the test creates the thread's request file. */
const probe = `
  const [fs, module, v8, threads] = ["fs", "module", "v8", "worker_threads"].map(process.getBuiltinModule);
  const path = import.meta.dirname + (threads.isMainThread ? "/main" : "/replica");
  let code = 0;
  if (process.argv[1].endsWith(".mjs")) {
    module.registerHooks({
      load(url, context, next) {
        const loaded = next(url, context);
        code += (loaded.source?.length ?? 0) / 1024;
        return loaded;
      },
    });
    setInterval(() => {
      if (!fs.existsSync(path + ".request")) return;
      gc({ type: "major", execution: "sync", flavor: "last-resort" });
      fs.writeFileSync(path + ".request", JSON.stringify({ code, heap: v8.getHeapStatistics().used_heap_size / 1024 }));
      fs.renameSync(path + ".request", path);
    }, 100).unref();
  }`;

describe("an idle node", { skip: skipUnlessRoot }, () => {
  const dataDir = "/var/lib/trivet-footprint";
  const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
  let home: string;
  const trivet = (args: string[], env = {}) =>
    must(launcher, args, {
      env: { TRIVET_DATA_DIR: dataDir, HOME: home, SUDO_USER: "root", ...env },
      timeoutMs: 300_000,
    });

  before(async () => {
    home = mkdtempSync("/tmp/trivet-footprint-");
    writeFileSync(join(home, "probe.mjs"), probe);
    await trivet(["up"], { NODE_OPTIONS: `--import=${home}/probe.mjs` });
  });
  after(() => trivet(["reset", "--yes"]).finally(() => rmSync(home, { recursive: true })));

  for (const [thread, budget] of Object.entries(budgetsKib))
    test(`the ${thread} thread is within its budgets`, async (t) => {
      const report = join(home, thread);
      writeFileSync(`${report}.request`, "");
      await waitFor("the thread's report", () => existsSync(report));
      const { code, heap } = JSON.parse(readFileSync(report, "utf8")) as typeof budget;
      const usage = `${Math.round(code)} of ${budget.code} KiB of code, ${Math.round(heap)} of ${budget.heap} KiB of heap`;
      t.diagnostic(usage);
      assert.ok(code > 0 && code <= budget.code && heap <= budget.heap, usage);
    });

  test("transparent huge pages are off for the node, but not for its pods", async () => {
    const switchOf = (status: string) => /^THP_enabled:\s+(\d)/m.exec(status)?.[1];
    const { pid } = JSON.parse(readFileSync(join(dataDir, "trivet.pid"), "utf8")) as { pid: number };
    assert.equal(switchOf(readFileSync(`/proc/${pid}/status`, "utf8")), "0");
    await waitFor("the default ServiceAccount", () => kubectl.ok(["get", "serviceaccount", "default"]));
    await kubectl.ok([
      "run",
      "look",
      `--image=${demoImage}`,
      "--restart=Never",
      "--command",
      "cat",
      "/proc/self/status",
    ]);
    await kubectl.api.waitForPhase(pods, "look", "Succeeded");
    assert.equal(
      switchOf(await kubectl.api.logs("look")),
      switchOf(readFileSync("/proc/self/status", "utf8")),
    );
  });
});
