import assert from "node:assert/strict";
import { test } from "node:test";
import { Command, Option } from "commander";
import { findCompletions, toCobraFormat } from "./candidates.ts";
import { addHelp } from "./help.ts";
import { manPage } from "./man-page.ts";

const program = new Command("trivet");
program.command("internal", { hidden: true });
program
  .command("images")
  .description("of containers")
  .command("import <file>")
  .description('.tar, or "C:\\x"')
  .option("--local")
  .option("--data-dir <directory>")
  .addOption(new Option("-o, --format <format>", "how").choices(["json", "yaml"]));

const completions = {
  i: "images\tof containers\n:4",
  "help i": "images\tof containers\n:4",
  "images import --f": "--format\thow\n:4",
  "images import -o ": "json\nyaml\n:4",
  "images import --format=y": "yaml\n:4",
  "images import --local -o json ": ":0",
  "images import a.tar ": ":4",
  "images import a.tar --data-dir ": ":0",
  "nonsense i": ":4",
};
for (const [typed, expected] of Object.entries(completions))
  test(`completes "${typed}"`, () =>
    assert.equal(toCobraFormat(findCompletions(program, typed.split(" "))), expected));

test("the man page lists visible commands and their flags, and escapes roff syntax", () => {
  const page = manPage(program, "1.2.3");
  assert.ok(page.includes(".SS trivet images import [options] <file>\n\\&.tar, or \\(dqC:\\ex\\(dq\n"));
  assert.ok(page.includes("\\fB\\-o, \\-\\-format <format>\\fR\nhow (choices:"));
  assert.ok(page.includes("\ntrivet images import web.tar\n.fi\n"));
  assert.doesNotMatch(page, /internal/);
});

test("--help-all groups commands by task, and lists ungrouped commands under Other", () => {
  let help = "";
  const grouped = new Command("trivet")
    .exitOverride()
    .configureOutput({ writeOut: (text) => void (help += text) });
  for (const name of ["novel", "rollback", "demo", "up"]) grouped.command(name);
  addHelp(grouped);
  assert.throws(() => grouped.parse(["--help-all"], { from: "user" }), { exitCode: 0 });
  assert.match(help.replaceAll(/\s+/g, " "), /Getting started: up demo History: rollback Other: novel help/);
});
