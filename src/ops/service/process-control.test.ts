/** Tests process control without systemd, using the real supervisor and a shell script as the node. */
import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { watchForFailedStart } from "./failed-start.ts";
import type { NodeProcess } from "#lib/host/pid-file.ts";
import type { Restarts } from "./process-control.ts";
import { findNode, isStarted, readRestarts, startNode, stopNode } from "./process-control.ts";
import { exitCauseFromLog, recentRestarts, explainUnresponsive } from "./restarts.ts";
import { findSupervisor, supervisor } from "./supervisor.ts";

/** A fake node that writes its PID file and exits with 0 on SIGTERM. */
const healthyNode = `#!/bin/sh
read -r stat < /proc/$$/stat
set -- \${stat##*) }
shift 19
echo "{\\"pid\\":$$,\\"startTicks\\":\\"$1\\"}" > "$TRIVET_TEST_DATA/trivet.pid"
trap 'exit 0' TERM
while :; do sleep 0.1; done
`;
const crashingNode = `#!/bin/sh
echo "trivet: the disk has vanished"
exit 7
`;

test("a killed node is restarted within seconds, and stopNode stops it", async (t) => {
  const { dataDir, launcher } = setUp(t, healthyNode);
  assert.equal(await startNode(dataDir, launcher, supervisor), "started");
  const first = await until(() => findNode(dataDir), "the node");
  assert.equal(await startNode(dataDir, launcher, supervisor), "running");
  process.kill(first.pid, "SIGKILL");
  const second = await until(() => {
    const found = findNode(dataDir);
    return found?.pid === first.pid ? undefined : found;
  }, "the restarted node");
  assert.deepEqual(withoutTime(readRestarts(dataDir)), { ends: 1, code: 137, pauseSeconds: 1 });
  assert.equal(recentRestarts(dataDir)?.count, 1);
  const found = findSupervisor(dataDir);
  assert.ok(found !== undefined);
  assert.ok(privateMemoryKiB(found) < 1024, `${privateMemoryKiB(found)} KiB for the supervisor`);
  assert.equal(await stopNode(dataDir, 60_000), "stopped");
  assert.equal(isStarted(dataDir), false);
  assert.throws(() => process.kill(second.pid, 0), { code: "ESRCH" });
  assert.equal(readRestarts(dataDir), undefined);
  assert.equal(await stopNode(dataDir, 60_000), "not running");
});

test("a crashing node is restarted with backoff, and can be stopped during the backoff", async (t) => {
  const { dataDir, launcher } = setUp(t, crashingNode);
  await startNode(dataDir, launcher, supervisor);
  const seen = await until(() => {
    const restarts = readRestarts(dataDir);
    return restarts !== undefined && restarts.ends > 1 && restarts;
  }, "the second exit");
  assert.deepEqual(withoutTime(seen), { ends: seen.ends, code: 7, pauseSeconds: 2 ** (seen.ends - 1) });
  assert.match(
    explainUnresponsive(dataDir),
    /\d times in a row, exit code 7\) and restarts after \d+ s.*the disk has vanished/,
  );
  assert.equal(await stopNode(dataDir, 60_000), "stopped");
  assert.equal(isStarted(dataDir), false);
  assert.equal(explainUnresponsive(dataDir), "the node is not running");
});

test("a node that exits on SIGTERM is not restarted", async (t) => {
  const { dataDir, launcher } = setUp(t, healthyNode);
  await startNode(dataDir, launcher, supervisor);
  const node = await until(() => findNode(dataDir), "the node");
  process.kill(node.pid, "SIGTERM");
  await until(() => findSupervisor(dataDir) === undefined, "the supervisor to exit");
  assert.equal(readRestarts(dataDir), undefined);
});

test("a failed start is not retried, and its cause remains available", async (t) => {
  const { dataDir, launcher } = setUp(t, crashingNode);
  await startNode(dataDir, launcher, supervisor);
  await assert.rejects(watchForFailedStart(dataDir, undefined, t.signal), {
    message: `the node exited during startup: the disk has vanished (full log: ${dataDir}/trivet.log)`,
  });
  assert.equal(isStarted(dataDir), false);
  assert.match(explainUnresponsive(dataDir), /not running: it failed \(exit code 7\).*the disk has vanished/);
});

test("a node with an unusable data directory is not restarted", async (t) => {
  const { dataDir, launcher } = setUp(t, crashingNode.replace("exit 7", "exit 73"));
  await startNode(dataDir, launcher, supervisor);
  await until(() => !isStarted(dataDir), "the supervisor to exit");
  assert.match(explainUnresponsive(dataDir), /it failed \(exit code 73\)/);
});

test("fencing is disarmed if the node is not restarted", async (t) => {
  const program = '#!/bin/sh\n[ "$1" = stand-down ] || exit 73\nrm "$3/fencing"\n';
  const { dataDir, launcher } = setUp(t, program);
  writeFileSync(join(dataDir, "fencing"), "");
  await startNode(dataDir, launcher, supervisor);
  await until(() => !isStarted(dataDir), "the supervisor to exit");
  assert.throws(() => readFileSync(join(dataDir, "fencing")), { code: "ENOENT" });
});

test("the cause of an exit is extracted from the log", () => {
  const next = ["supervisor: the node exited", '{"level":30,"msg":"starting"}'];
  assert.equal(
    exitCauseFromLog(1, ["trivet: old", "TypeError: new", "  at f", "Node.js v26", ...next]),
    "TypeError: new",
  );
  assert.equal(exitCauseFromLog(70, ['{"level":50,"msg":"died","error":"EIO"}', ...next]), "died: EIO");
  assert.equal(exitCauseFromLog(1, ["trivet: died", '{"level":50,"msg":"earlier","leftOut":9}']), "died");
  assert.equal(exitCauseFromLog(137, ["trivet: old"]), "killed by SIGKILL");
  assert.equal(
    exitCauseFromLog(127, ["node: no libatomic", "supervisor: the node exited"]),
    "node: no libatomic",
  );
});

test("a warning or a progress message is not reported as the cause of an exit", () => {
  for (const line of ['{"level":40,"msg":"slow request"}', '{"level":30,"msg":"elected leader"}'])
    assert.equal(exitCauseFromLog(72, ["an earlier notice", line]), "no error was logged");
});

function setUp(t: TestContext, program: string): { dataDir: string; launcher: string } {
  const dataDir = mkdtempSync(join(tmpdir(), "trivet-process-"));
  const launcher = join(dataDir, "launcher");
  writeFileSync(launcher, program);
  chmodSync(launcher, 0o700);
  process.env["TRIVET_TEST_DATA"] = dataDir;
  t.after(async () => {
    await stopNode(dataDir, 60_000);
    rmSync(dataDir, { recursive: true });
  });
  return { dataDir, launcher };
}

function withoutTime(restarts: Restarts | undefined): Omit<Restarts, "atSeconds"> | undefined {
  if (restarts === undefined) return undefined;
  const { ends, code, pauseSeconds } = restarts;
  return { ends, code, pauseSeconds };
}

/** Returns the memory that the process shares with no other process. */
function privateMemoryKiB({ pid }: NodeProcess): number {
  const rollup = readFileSync(`/proc/${pid}/smaps_rollup`, "utf8");
  const fields = [...rollup.matchAll(/^Private_(?:Clean|Dirty): +(\d+) kB$/gm)];
  assert.equal(fields.length, 2);
  return fields.reduce((sum, [, size]) => sum + Number(size), 0);
}
