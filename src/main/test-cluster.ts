#!/usr/bin/env node
/**
 * The npm package's `trivet-test-cluster`, which is `trivet test-cluster` without the launcher. It needs neither Linux
 * nor a shell, and runs on Node.js 22 or later.
 */
import { rootCommand, runProgram } from "#cli/run.ts";
import { addTestClusterCommand } from "#cli/tools/commands.ts";
import { Progress } from "#lib/async/progress.ts";
import { writeError, writeOutput } from "#cli/shared/terminal.ts";

const program = rootCommand();
addTestClusterCommand(program, {
  progress: new Progress(writeError, performance.now.bind(performance)),
  print: (text) => writeOutput(`${text}\n`),
});
await runProgram(program, ["test-cluster", ...process.argv.slice(2)]);
