import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import {
  execute,
  executeSync,
  feedProcess,
  hasExitCode,
  run,
  startModule,
  startProcess,
  streamOutput,
} from "./subprocess.ts";

for (const start of [execute, executeSync]) {
  test(`${start.name} passes input and environment, and returns both streams`, async () => {
    const script = 'cat; echo "$LC_ALL $A" >&2; exit 3';
    const { exitCode, stdout, stderr } = await start("sh", ["-c", script], { input: "ü", env: { A: "a" } });
    assert.deepEqual([exitCode, stdout, stderr], [3, "ü", "C a\n"]);
    assert.equal((await start("/usr/bin/env", [], { baseEnv: { A: "a" } })).stdout.includes("PATH="), false);
    assert.equal((await start("false", [], { input: Buffer.alloc(1 << 22) })).exitCode, 1);
  });

  test(`${start.name} accepts a timeout beyond the range of Node's timers`, async () => {
    assert.equal((await start("sleep", ["0.05"], { timeoutMs: 2 ** 31 })).exitCode, 0);
  });

  test(`${start.name} reports why a process has no exit code`, async () => {
    const results = [
      // An unreadable directory on PATH would turn ENOENT into EACCES.
      await start("no-such-program", [], { env: { PATH: "/usr/bin" } }),
      await start("/dev/null", []),
      await start("/dev/null/program", []),
      await start("sleep", ["600"], { timeoutMs: 0.5 }),
      await start("yes", [], { maxOutputBytes: 1000 }),
      await start("sh", ["-c", "kill $$"]),
    ];
    assert.deepEqual(
      results.map(({ failure }) => failure?.kind),
      ["not-found", "start", "start", "timeout", "output-limit", "signal"],
    );
  });
}

test("a program can open its standard streams by name", async () => {
  const script = "test -p /dev/stdin && cat /dev/stdin >/dev/stdout; (sleep 0.05; echo late >/dev/stderr) &";
  for (const input of ["", "rule\n".repeat(200_000)]) {
    const { exitCode, stdout, stderr } = await execute("sh", ["-c", script], { input });
    assert.deepEqual([exitCode, stdout === input, stderr], [0, true, "late\n"]);
  }
  assert.equal(await run("sh", ["-c", "cat; echo token >/dev/stdout"]), "token\n");
});

test("pipes are closed however the process ends", async () => {
  const input = "x".repeat(1 << 20);
  await run("cat", [], { input });
  const openBefore = readdirSync("/proc/self/fd").length;
  const results = [
    await execute("cat", [], { input }),
    await execute("false", [], { input }),
    await execute("/no-such-program", [], { input }),
    await execute("/dev/null/program", [], { input }),
    await execute("sleep", ["600"], { input, timeoutMs: 1 }),
  ];
  assert.deepEqual(
    results.map(({ exitCode, failure }) => exitCode ?? failure?.kind),
    [0, 1, "not-found", "start", "timeout"],
  );
  await assert.rejects(Array.fromAsync(streamOutput("/no-such-program", [])), /not found/);
  assert.equal(readdirSync("/proc/self/fd").length, openBefore);
});

test("an error has the exit code and stderr, but neither the arguments nor stdout", async () => {
  const error = await run("/bin/sh", ["-c", "echo secret; echo denied >&2; exit 32"]).catch(
    (each: unknown) => each,
  );
  assert.ok(hasExitCode(error, 32));
  assert.equal(error.message, "sh failed: exit status 32: denied");
  assert.doesNotMatch(inspect(error), /secret/);
});

test("a failed input stream or an abort kills the process", async () => {
  const error = new Error("truncated");
  function* input() {
    yield Buffer.from("part");
    throw error;
  }
  assert.deepEqual((await execute("cat", [], { input: input() })).failure, { kind: "input", error });
  const signal = AbortSignal.abort(error);
  assert.deepEqual((await execute("sleep", ["600"], { signal })).failure, { kind: "aborted", error });
  const controller = new AbortController();
  const running = execute("sleep", ["600"], { signal: controller.signal });
  controller.abort(error);
  assert.deepEqual((await running).failure, { kind: "aborted", error });
});

test("a failed producer fails the process that it feeds, with its own error", async () => {
  assert.equal(await feedProcess("cat", [], streamOutput("echo", ["whole"])), "whole\n");
  const broken = streamOutput("sh", ["-c", "echo half; echo cause >&2; exit 3"]);
  await assert.rejects(feedProcess("cat", [], broken), /sh failed: exit status 3: cause/);
  await assert.rejects(Array.fromAsync(streamOutput("/no/such/program", [])), /not found/);
});

test("streamOutput ends the process when the consumer stops", async () => {
  const output = streamOutput("sh", ["-c", "echo $$; exec sleep 1000"]);
  const pid = Number(String((await output.next()).value));
  await output.return(undefined);
  assert.throws(() => process.kill(pid, 0), { code: "ESRCH" });
});

test("a process receives its arguments and environment, and no ignored or blocked signal", async () => {
  const args = ["", "a b", "größe 💾"];
  assert.equal(await run("printf", ["%s|", ...args]), "|a b|größe 💾|");
  assert.equal(await run("printenv", ["NAME"], { env: { NAME: "ä=1" } }), "ä=1\n");
  assert.equal((await execute("printenv", ["LC_ALL"], { env: { LC_ALL: undefined } })).exitCode, 1);
  assert.equal((await execute("echo", ["cut\0off"])).failure?.kind, "start");
  assert.equal((await execute("echo", [], { env: { PATH: "/nonexistent" } })).failure?.kind, "not-found");
  assert.match(await run("cat", ["/proc/self/status"]), /^SigBlk:\s0+\nSigIgn:\s0+$/m);
});

test("a program is started from its own PATH without a fork", async (t) => {
  let forks = 0;
  const countFork = () => {
    forks++;
  };
  subscribe("child_process", countFork);
  t.after(() => unsubscribe("child_process", countFork));
  const env = { PATH: "/nonexistent:/usr/bin:/bin" };
  assert.equal(await run("sh", ["-c", 'echo "$0 $PATH"'], { env }), `sh ${env.PATH}\n`);
  assert.equal(forks, 0);
  // Only Node's spawn can change the directory.
  await run("true", [], { env, cwd: "/" });
  assert.equal(forks, 1);
});

test("processes that end together each report their own exit code", async () => {
  const codes = Array.from({ length: 52 }, (_, index) => index * 5);
  const results = await Promise.all(codes.map((code) => execute("sh", ["-c", `exit ${code}`])));
  assert.deepEqual(
    results.map(({ exitCode }) => exitCode),
    codes,
  );
});

test("a process that cannot start is a rejection, and a later error needs no listener", async () => {
  await assert.rejects(startProcess("/no-such-program", []), { code: "ENOENT" });
  await assert.rejects(startModule("unused.ts", [], { execPath: "/no-such-node" }), { code: "ENOENT" });
  const child = await startProcess("true", [], { stdio: ["pipe", "ignore", "ignore", "ipc"] });
  child.stdin.write(Buffer.alloc(1 << 22));
  await new Promise((resolve) => child.once("close", resolve));
  child.send("too late");
  await new Promise(setImmediate);
});

test("a module has started only when Node.js runs it", async (t) => {
  const directory = temporaryDirectory(t);
  const [module, hangingNode] = [join(directory, "module.mjs"), join(directory, "node")];
  writeFileSync(module, "process.send(process.argv[2])");
  const child = await startModule(module, ["first"]);
  assert.equal(await new Promise((resolve) => child.once("message", resolve)), "first");
  await assert.rejects(startModule(module, [], { execPath: "/bin/false" }), /module.mjs: exit status 1/);

  writeFileSync(hangingNode, "#!/bin/sh\nexec sleep 600", { mode: 0o700 });
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const starting = startModule(module, [], { execPath: hangingNode });
  await new Promise(setImmediate);
  t.mock.timers.runAll();
  await assert.rejects(starting, /timed out after 30 s; the host may be out of PIDs/);
});
