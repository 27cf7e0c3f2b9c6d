import assert from "node:assert/strict";
import { globSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { findExecutable } from "#lib/host/paths.ts";
import { execute } from "#lib/host/subprocess.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { canHidePrograms } from "./test-runner/declared-programs.ts";
import { readReport } from "./test-runner/reports.ts";
import { groupsOf, selectFiles } from "./test-runner/tiers.ts";
import { schedule } from "./test-runner/times.ts";

test("every test file is in exactly one tier", () => {
  const inCi = (["unit", "smoke", "e2e"] as const).flatMap((tier) => selectFiles(tier, []));
  const onlySlow = selectFiles("slow", []).filter((file) => !inCi.includes(file));
  assert.deepEqual(inCi.toSorted(), globSync("{src,e2e,scripts,bench}/**/*.test.ts").toSorted());
  assert.deepEqual(onlySlow.toSorted(), globSync("e2e/**/*.slow.ts").toSorted());
});

test("an area and its folder select the same files, and an unknown name is an error", () => {
  assert.deepEqual(selectFiles("e2e", ["./e2e/network/"]), selectFiles("e2e", ["network"]));
  assert.throws(() => selectFiles("e2e", ["netwrok"]), /no e2e tests match "netwrok".*network/);
});

test("the workflows run every area and every slow suite", () => {
  for (const [workflow, tier] of [
    ["test", "e2e"],
    ["nightly", "slow"],
  ] as const) {
    const { jobs } = parse(readFileSync(`.github/workflows/${workflow}.yaml`, "utf8"));
    assert.deepEqual(jobs[tier].strategy.matrix.group, [...groupsOf(tier).keys()]);
  }
});

test("a skip fails the run only if TRIVET_ALLOWED_SKIPS is set and does not list it", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-skips-"));
  const file = join(directory.path, "skipping.cjs");
  writeFileSync(file, `require("node:test")("mounts", { skip: "${needs.root}" }, () => {});`);
  for (const [allowed, expected] of [
    [undefined, 0],
    ["slow,root", 0],
    ["slow", 1],
  ] as const) {
    const env = { TRIVET_ALLOWED_SKIPS: allowed };
    const { exitCode, stdout } = await execute(process.execPath, ["scripts/run-tests.ts", "unit", file], {
      env,
    });
    assert.equal(exitCode, expected);
    assert.match(stdout, /Skipped tests:\n {2}needs root.*\n.*skipping\.cjs: mounts/);
  }
});

test("a lane ends a file that keeps a handle open, and names it as a failure", async () => {
  using reports = mkdtempDisposableSync(join(tmpdir(), "trivet-lane-"));
  const file = join(reports.path, "leaking.cjs");
  writeFileSync(file, `require("node:test")("leaks", () => void setInterval(() => {}, 1000));`);
  const argv = ["scripts/test-runner/lane.ts", reports.path, "--test-timeout=2000", file];
  const { exitCode } = await execute(process.execPath, argv);
  assert.equal(exitCode, 1);
  assert.match(
    readReport(join(reports.path, encodeURIComponent(file))).failures,
    /leaking.cjs did not finish/,
  );
});

test(
  "the unit tier finds the programs that it declares, and no others",
  { skip: !canHidePrograms && needs.root },
  () => {
    // The first three are declared, and awk is a link that belongs to no package. Debian's priority of the others is
    // "important", so nearly every machine has them, but a minimal system does not.
    const found = ["getfattr", "nft", "awk", "ps", "less", "vi", "cron"].filter((name) =>
      findExecutable(name),
    );
    assert.deepEqual(found, ["getfattr", "nft", "awk"]);
  },
);

test("the longest files start first, and a lane without a core prefers those that wait", () => {
  const recorded = new Map([
    ["computes", { wallSeconds: 90, cpuSeconds: 85 }],
    ["waits", { wallSeconds: 60, cpuSeconds: 5 }],
  ]);
  const files = ["new", "waits", "computes"];
  assert.deepEqual(schedule(files, recorded, { hasCore: true }), ["computes", "waits", "new"]);
  assert.deepEqual(schedule(files, recorded, { hasCore: false }), ["waits", "computes", "new"]);
});

test("a run lists the CPU time of its files, and fails if one of them crashes", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-times-"));
  const [busy, crashing] = [join(directory.path, "busy.cjs"), join(directory.path, "crashing.cjs")];
  writeFileSync(busy, "while (process.cpuUsage().user < 600_000);");
  writeFileSync(crashing, 'process.kill(process.pid, "SIGKILL");');
  const { exitCode, stdout } = await execute(process.execPath, [
    "scripts/run-tests.ts",
    "unit",
    crashing,
    busy,
  ]);
  assert.equal(exitCode, 1);
  assert.ok(Number(/wall s\n *([\d.]+) .*busy\.cjs\n/.exec(stdout)?.[1]) >= 0.6, stdout);
  assert.match(stdout, /crashing\.cjs exited with SIGKILL/);
});
