/**
 * States what no command may do when it fails: print a stack trace, print an error of a lower level without saying
 * what failed, or name a wrong cause. The commands come from the command tree.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, mkdtempDisposableSync, openSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import { run } from "#lib/host/subprocess.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { runnableCommands, type Situation } from "./all-commands.test-support.ts";
import { createProgram } from "./program.ts";
import { pathOf } from "./run.ts";
import type { CommandContext } from "./shared/context.ts";
import { describeFailure } from "./shared/failures.ts";
import { interruptionOf, interruptions } from "./shared/interruptions.ts";

const paths = [...runnableCommands(createProgram({} as CommandContext))].map(pathOf);

const never = {
  "a stack trace": /^\s+at .*:\d+:\d+\)?$/m,
  "a bug": /unexpected error|Cannot read properties|is not a function|\[object Object\]|\bundefined\b/,
  "a bare error":
    /^trivet: ($|E[A-Z]+\b|\w+ E[A-Z]+\b|\S+ failed: exit|the server's own words$|fetch failed|failed to connect|Th(e|is) operation)/m,
  "a usage error, which means that the command needs a sample": /--help for usage/,
};

const noNode = /there is no (node in|kubeconfig)|run "trivet up" or/;
const otherRole = /this node is a (worker|witness)/;
const sudo = /with sudo|needs root/;
const fullDisk = /disk (of \S+ )?is full/;
const stopped = /(node|containerd) is not (running|responding)/;

const wrongCauses: Record<Situation, RegExp[]> = {
  "no node": [otherRole, sudo, fullDisk, stopped],
  "no sudo": [noNode, otherRole, fullDisk, stopped],
  "a worker": [noNode, sudo, fullDisk, /is a witness|failed to read kubeconfig/],
  "a witness": [noNode, sudo, fullDisk, /is a worker|failed to read kubeconfig|containerd is not running/],
  "a stopped node": [noNode, otherRole, sudo, fullDisk],
  "a corrupt node.json": [noNode, otherRole, sudo, fullDisk],
  "a full disk": [noNode, otherRole, sudo],
  "a failing API server": [noNode, otherRole, sudo, fullDisk, /node is not running/],
};

/** The situations share a compile cache, because compiling every command takes longer than running it. */
const compileCache = mkdtempDisposableSync(join(tmpdir(), "trivet-compile-cache-"));
chmodSync(compileCache.path, 0o1777);
after(() => compileCache.remove());

/** The commands run as "nobody", so that they cannot change the host even if they believe that they are root. */
const sandbox = `
  ip link set lo up
  mount -t tmpfs tmpfs /run && mkdir /run/source /run/cache && touch /run/node
  mount --bind "$1" /run/source && mount --bind "$2" /run/node && mount --bind "$3" /run/cache
  for directory in /var/lib /var/tmp /tmp; do mount -t tmpfs -o size=48m tmpfs $directory; done
  cd /tmp
  exec setpriv --reuid 65534 --regid 65534 --clear-groups env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/tmp \\
    NODE_COMPILE_CACHE=/run/cache /run/node --no-warnings --import=/run/source/src/main/own-imports.ts \\
    /run/source/src/cli/all-commands.test-support.ts "$4"`;

for (const [situation, wrong] of Object.entries(wrongCauses))
  test(
    `with ${situation}, every failure says what is wrong`,
    { skip: process.getuid?.() !== 0 && needs.root },
    async () => {
      const namespaces = ["--mount", "--net", "--pid", "--mount-proc", "--kill-child"];
      const script = [
        "sh",
        "-ec",
        sandbox,
        "sh",
        join(import.meta.dirname, "../.."),
        process.execPath,
        compileCache.path,
        situation,
      ];
      const stdout = await run("unshare", [...namespaces, ...script], { timeoutMs: 300_000 });
      const results = JSON.parse(stdout.trimEnd().split("\n").at(-1)!) as Record<string, string>;
      assert.deepEqual(Object.keys(results), paths);
      const rules = [...Object.entries(never), ...wrong.map((each) => ["a wrong cause", each] as const)];
      const violations = Object.entries(results).flatMap(([path, text]) =>
        rules.filter(([, pattern]) => pattern.test(text)).map(([name]) => `${path} printed ${name}: ${text}`),
      );
      assert.deepEqual(violations, []);
      assert.match(results["settings list"]!, /^trivet: /);
    },
  );

test("an error of a lower level is put in context, and a full disk is named", () => {
  const system = (message: string, fields: object): Error => Object.assign(new Error(message), fields);
  for (const [error, expected] of [
    [
      system("ENOENT: no such file or directory, open '/a'", { code: "ENOENT", path: "/a" }),
      /: \/a: no such file or directory$/,
    ],
    [
      new StatusError("ServiceUnavailable", "service unavailable"),
      /cluster failed: service unavailable; check "trivet status"$/,
    ],
    [new DOMException("aborted", "TimeoutError"), /not answered in time/],
    [new AggregateError([new Error("a"), new Error("b")]), /: a$/],
    [new TypeError("x is not a function"), /unexpected error: x is not a function; to report it/],
  ] as const) {
    const { message } = describeFailure(error, "trivet addons");
    assert.match(message, /^failed to run "trivet addons": /);
    assert.match(message, expected);
  }
  for (const fields of [{ code: "ENOSPC" }, { code: "EDQUOT" }, { code: "ERR_SQLITE_ERROR", errcode: 13 }])
    assert.deepEqual(describeFailure(system("", fields), "trivet"), {
      message: "the disk is full: free some space and try again",
      exitCode: 71,
    });
});

/** Runs `trivet enable` with another action in a new process. */
function runAction(body: string, flags: string[] = [], stdout: number | "pipe" = "pipe") {
  const script = `
    const { createProgram } = await import(${JSON.stringify(import.meta.resolve("./program.ts"))});
    const { runProgram } = await import(${JSON.stringify(import.meta.resolve("./run.ts"))});
    const program = createProgram({});
    program.commands.find((each) => each.name() === "enable").action(async () => { ${body} });
    await runProgram(program, ${JSON.stringify(["enable", "metrics", "--data-dir=/nonexistent", ...flags])});`;
  const args = ["--no-warnings", "--input-type=module", "--eval", script];
  return spawnSync(process.execPath, args, { encoding: "utf8", stdio: ["ignore", stdout, "pipe"] });
}

test("an error outside the command's promise is one line too", () => {
  const line = (disk: string) => `trivet: ${disk} is full: free some space and try again\n`;
  assert.partialDeepStrictEqual(runAction(`process.stdout.write("a")`, [], openSync("/dev/full", "w")), {
    status: 71,
    stderr: line("the disk of standard output"),
  });
  const write = `process.getBuiltinModule("fs").createWriteStream("/dev/full").write("a")`;
  assert.partialDeepStrictEqual(runAction(write), { status: 71, stderr: line("the disk") });
  assert.partialDeepStrictEqual(runAction(`void Promise.reject(new Error("lost"))`), {
    status: 1,
    stderr: "trivet: lost\n",
  });
});

test("Ctrl-C says what continues, after the command's own clean-up, and ends the process by the signal", () => {
  const interrupt = `setInterval(() => {}, 1000); process.kill(process.pid, "SIGINT");`;
  const cleanUp = `process.once("SIGINT", () => { console.error("clean"); process.kill(process.pid, "SIGINT"); });`;
  assert.partialDeepStrictEqual(runAction(cleanUp + interrupt), {
    signal: "SIGINT",
    stderr: `clean\n\ntrivet: interrupted: ${interruptionOf("enable")}\n`,
  });
  assert.equal(runAction(interrupt, ["--dry-run"]).stderr, "\ntrivet: interrupted: nothing was changed\n");
});

test("every command says what continues after Ctrl-C, unless nothing can", () => {
  const onlyReads =
    /\b(list|get|status|check|config|schema|generate|history|sql|verify|addons|devices|version|password|ca|completion|man|__complete|export-local|backups volumes)$/;
  const handlesTheSignal = /\b(upgrade|serve|test-cluster|kubectl|helm|ctr|lab (drill|hollow|exec))$/;
  const takesOneStep = /\b(add-node|certs|group \w+|credentials|dashboard-proxy|lab [\w-]+)$/;
  const isInternal =
    /^(upgrade-(step|move)|reboot-driver|fetch-tool|link-commands|images list-layers|stop-idle-containerd)$/;
  const silent = paths.filter((path) => interruptionOf(path) === undefined);
  const exemptions = [onlyReads, handlesTheSignal, takesOneStep, isInternal];
  assert.deepEqual(
    silent.filter((path) => !exemptions.some((each) => each.test(path))),
    [],
  );
  const listed = Object.values(interruptions).flatMap((each) => each.split(", "));
  assert.deepEqual(
    listed.filter((path) => !paths.includes(path)),
    [],
  );
});
