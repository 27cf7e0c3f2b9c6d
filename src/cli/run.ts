/** Runs a command tree, and turns errors into exit codes. */
import { Command, CommanderError } from "commander";
import { errorMessage, exitCodes, FatalError, hasCode, toError } from "#lib/base/errors.ts";

export function rootCommand(): Command {
  return new Command("trivet")
    .description("A lean Kubernetes with automatic high availability")
    .showHelpAfterError("(run the command with --help for usage)")
    .exitOverride()
    .enablePositionalOptions();
}

/** Runs the program. A failure prints one line on standard error and sets a non-zero exit code. */
export async function runProgram(program: Command, args: string[]): Promise<void> {
  try {
    if (args.length === 0) program.outputHelp();
    else await program.parseAsync(args, { from: "user" });
  } catch (error) {
    if (error instanceof CommanderError) {
      process.exitCode = error.exitCode;
      return;
    }
    process.stderr.write(`trivet: ${describeError(error)}\n`);
    if (process.env["TRIVET_DEBUG"] !== undefined) process.stderr.write(`${toError(error).stack}\n`);
    process.exitCode = exitCodeOf(error);
  }
}

function exitCodeOf(error: unknown): number {
  if (error instanceof FatalError) return error.exitCode;
  return hasCode(error, "ENOSPC") ? exitCodes.diskFull : 1;
}

function describeError(error: unknown): string {
  if (hasCode(error, "EACCES") && error instanceof Error && "path" in error && process.getuid?.() !== 0)
    return `permission denied for ${String(error.path)}: run this command with sudo`;
  if (hasCode(error, "ENOSPC")) return "the disk is full: free some space and try again";
  return errorMessage(error);
}
