/** Parses command lines with the real command tree. No command is run. */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { test } from "node:test";
import type { Command } from "commander";
import { FatalError } from "#lib/base/errors.ts";
import { retentionMs } from "#kube/contracts/cluster-settings.ts";
import { settingKeys, settings } from "#ops/config/settings.ts";
import { parseFlagValue } from "#ops/config/sources.ts";
import { findSetting } from "#ops/setup/live/settings.ts";
import { examples, examplesOf } from "./manual/examples.ts";
import { commonCommands } from "./manual/help.ts";
import { createProgram } from "./program.ts";
import { runProgram } from "./run.ts";
import type { CommandContext } from "./shared/context.ts";
import { roleOf, settingsFromFlags } from "./shared/flags.ts";

function* walk(parent: Command, prefix = ""): Generator<[path: string, command: Command]> {
  for (const command of parent.commands) {
    yield [prefix + command.name(), command];
    yield* walk(command, `${prefix}${command.name()} `);
  }
}

function parse(line: string, context = {}): { flags: Record<string, unknown>; args: unknown[] } {
  const program = createProgram(context as CommandContext);
  let chosen = program;
  program.configureOutput({ writeErr: () => undefined });
  for (const [, command] of walk(program))
    command.configureOutput({ writeErr: () => undefined }).action(() => void (chosen = command));
  const args = Array.from(line.matchAll(/"([^"]*)"|\S+/g), ([word, quoted]) => quoted ?? word);
  program.parse(args, { from: "user" });
  return { flags: chosen.opts(), args: chosen.processedArgs };
}

function helpOf(line: string): string {
  const program = createProgram({} as CommandContext);
  let help = "";
  for (const [, command] of [["", program] as const, ...walk(program)])
    command.configureOutput({ writeOut: (text) => void (help += text), getOutHelpWidth: () => 80 });
  assert.throws(() => program.parse(line.split(" "), { from: "user" }), { exitCode: 0 });
  return help;
}

/** Yields each flag and argument that takes a duration, with the parser that its command applies. */
function* durations(): Generator<[name: string, read: (text: string) => unknown]> {
  for (const [path, command] of walk(createProgram({} as CommandContext)))
    for (const input of [...command.options, ...command.registeredArguments]) {
      const usage = "flags" in input ? input.flags : input.name();
      if (!/\b(duration|time|timeout|ttl|seconds|ms|days)\b/.test(usage)) continue;
      const key = settingKeys.find((each) => each === input.name());
      yield [
        `${path} ${input.name()}`,
        (text) => {
          if (input.parseArg) return input.parseArg(text, undefined);
          assert.ok(key, `${path} ${usage} has no duration parser`);
          if (settings[key].configKey) return retentionMs(findSetting(key).parse(text));
          return parseFlagValue<unknown>(settings[key].shape, key, [text]);
        },
      ];
    }
}

test("every duration accepts units within its range, and bare numbers keep their meaning", () => {
  const texts = ["30", "30s", "90s", "2m", "1d", "soon", ""];
  const rejected = undefined;
  const expectations: [RegExp, (number | undefined)[]][] = [
    [/^drill outage/, [30, 30, rejected, rejected, rejected]],
    [/^lab drill/, [30, 30, 90, 120, rejected]],
    [/^lab (delay|hollow|up delay)/, [30, 30_000, 90_000, 120_000, 86_400_000]],
    [/undo-history|volume-comparison/, [rejected, rejected, rejected, rejected, 86_400_000]],
    [/volume-trash/, [rejected, 30_000, 90_000, 120_000, 86_400_000]],
    [/audit-log-maxage/, [30, rejected, rejected, rejected, 1]],
    [/./, [30, 30, 90, 120, 86_400]],
  ];
  const found = new Map(durations());
  for (const name of ["up timeout", "upgrade timeout", "add-node ttl", "lab clock duration"])
    assert.ok(found.has(name), name);
  for (const [name, read] of found) {
    const [, expected] = expectations.find(([pattern]) => pattern.test(name))!;
    for (const [index, text] of texts.entries())
      if (expected[index] === rejected) assert.throws(() => read(text), /takes|value/, `${name} ${text}`);
      else assert.equal(read(text), expected[index], `${name} ${text}`);
  }
});

test("durations have defaults, and only a clock offset may be negative", () => {
  assert.equal(parse("start").flags["timeout"], 120);
  assert.equal(parse("enable metrics").flags["timeout"], 300);
  assert.equal(parse("add-node").flags["ttl"], 600);
  assert.equal(parse("start --timeout 1e3").flags["timeout"], 1000);
  assert.deepEqual(parse("lab clock n1 -2m").args, ["n1", -120]);
  assert.deepEqual(parse("lab clock n1 +30").args, ["n1", 30]);
  assert.throws(() => parse("start --timeout=-1"), /--timeout takes a number of seconds or a duration/);
});

test("an expiry without a unit is in seconds, with a warning", () => {
  const lines: string[] = [];
  const context = { progress: { line: (text: string) => lines.push(text) } };
  assert.equal(parse("users add a --role view --expires 30s", context).flags["expires"], 30);
  assert.deepEqual(lines, []);
  assert.equal(parse("users add a --role view --expires 30", context).flags["expires"], 30);
  assert.deepEqual(lines, ["warning: --expires 30 means 30 seconds; for days, write 30d"]);
});

test("the data directory is made absolute and must not be empty", () => {
  assert.equal(parse("stop --data-dir a/../b").flags["dataDir"], resolve("b"));
  assert.throws(() => parse("reset --data-dir="), /must not be empty/);
});

test("a repeated flag adds to a collection, and replaces any other setting", () => {
  const typed = settingsFromFlags(parse("up --labels a=1 --labels b=2 --api-port 1 --api-port 2").flags);
  assert.deepEqual([typed.labels, typed["api-port"], typed.name], [["a=1", "b=2"], ["2"], []]);
});

test("every example belongs to a command, parses, and appears in its help", () => {
  const program = createProgram({} as CommandContext);
  const commands = new Map([["", program], ...walk(program)]);
  for (const path of Object.keys(examples)) {
    const command = commands.get(path) ?? assert.fail(`unknown command "${path}"`);
    const help = helpOf(path === "" ? "--help-all" : `${path} --help`);
    assert.match(help, /^Examples:$/m, path);
    for (const { description, commandLine } of examplesOf(command)) {
      assert.doesNotThrow(() => parse(commandLine.replace("trivet ", "")), commandLine);
      assert.ok(help.includes(`  # ${description}\n  ${commandLine}\n`), commandLine);
    }
  }
});

test("--help fits one screen and names real commands, and --help-all lists every command", () => {
  const lines = helpOf("--help").split("\n");
  assert.ok(lines.length <= 24 && lines.every((line) => line.length <= 80), lines.join("\n"));
  assert.match(lines.at(-2)!, /trivet --help-all/);
  const program = createProgram({} as CommandContext);
  const names = program
    .createHelp()
    .visibleCommands(program)
    .map((each) => each.name());
  assert.deepEqual(
    Object.keys(commonCommands).filter((name) => !names.includes(name)),
    [],
  );
  const all = helpOf("--help-all");
  assert.doesNotMatch(all, /.{81}/);
  for (const name of names) assert.match(all, new RegExp(`^  ${name} `, "m"));
});

test("aliases and hidden flags exist only below microk8s", () => {
  for (const [path, command] of walk(createProgram({} as CommandContext))) {
    if (path.startsWith("microk8s ")) continue;
    const hiddenFlags = command.options.filter((each) => each.hidden).map((each) => each.flags);
    assert.deepEqual([...command.aliases(), ...hiddenFlags], [], path);
  }
  for (const line of [
    "dbctl backup",
    "refresh-certs -c",
    "helm3 list",
    "images export-local",
    "disable a -f",
  ]) {
    assert.throws(() => parse(line), /unknown (command|option)|too many arguments/, line);
    assert.doesNotThrow(() => parse(`microk8s ${line}`), line);
  }
});

test("all help fits into 80 columns", () => {
  for (const [path, command] of walk(createProgram({} as CommandContext)))
    assert.doesNotMatch(
      command.configureOutput({ getOutHelpWidth: () => 80 }).helpInformation(),
      /.{81}/,
      path,
    );
});

test("kubectl receives all of its arguments", () => {
  assert.deepEqual(parse("kubectl --help -n a").args, [["--help", "-n", "a"]]);
});

test("conflicting and out-of-range flags are rejected before a command runs", () => {
  assert.throws(() => parse("rollback all --to 1h --from latest"), /cannot be used with/);
  assert.throws(() => parse("status --format xml"), /Allowed choices/);
  assert.throws(() => parse("lab up --nodes 0"), /from 1 to 32/);
  assert.throws(
    () => roleOf({ worker: true, witness: true }),
    /--worker and --witness cannot be used together/,
  );
});

test("a failure is one line on standard error, and determines the exit code", async (t) => {
  const lines: string[] = [];
  t.mock.method(process.stderr, "write", (line: string) => lines.push(line));
  t.after(() => (process.exitCode = undefined));
  for (const [error, code, text] of [
    [new Error("broken"), 1, "broken"],
    [new FatalError("portTaken", "taken"), 72, "taken"],
    [Object.assign(new Error(), { code: "ENOSPC" }), 71, "the disk is full: free some space and try again"],
  ] as const) {
    const program = createProgram({} as CommandContext);
    program.command("fail").action(() => Promise.reject(error));
    await runProgram(program, ["fail"]);
    assert.deepEqual([process.exitCode, lines.splice(0)], [code, [`trivet: ${text}\n`]]);
  }
});
