/**
 * The entry point of the `trivet` CLI. The launcher, which is the `trivet` shell script, runs this file with Node.js.
 */
import { join } from "node:path";
import type { CommandContext } from "#cli/shared/context.ts";
import { Progress } from "#lib/async/progress.ts";
import { addServeCommand } from "#cli/node/serve-command.ts";
import { rootCommand, runProgram } from "#cli/run.ts";
import { bundledContainerdDir, executableDirectories } from "#lib/host/paths.ts";
import { version } from "#lib/base/version.ts";
import { applyRuntimeFixes } from "#lib/host/runtime-fixes.ts";
import { writeError, writeOutput } from "#cli/shared/terminal.ts";

applyRuntimeFixes();

// Whatever the caller's umask, root creates nothing that others can write, unless it sets the mode explicitly.
if (process.geteuid?.() === 0) process.umask(process.umask(0o022) | 0o022);

if (bundledContainerdDir() !== undefined) process.env["PATH"] = executableDirectories().join(":");

const context: CommandContext = {
  launcher: process.env["TRIVET_COMMAND"] ?? join(import.meta.dirname, "../../trivet"),
  version,
  progress: new Progress(writeError, performance.now.bind(performance)),
  print: (text) => writeOutput(`${text}\n`),
  serve: async (options) => (await import("./serve.ts")).serve(options),
  addonCheck: async (name) => (await import("./addons.ts")).addonParts[name]?.check?.(),
};

const args = process.argv.slice(2);
if (args[0] === "serve") {
  // A node would keep the declarations of all other commands in memory.
  const program = rootCommand();
  addServeCommand(program, context);
  await runProgram(program, args);
} else await runProgram((await import("#cli/program.ts")).createProgram(context), args);
