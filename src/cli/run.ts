/** Runs a command tree, and turns errors into exit codes. */
import { Command, CommanderError } from "commander";
import { hasCode, toError } from "#lib/base/errors.ts";
import { describeFailure } from "./shared/failures.ts";
import { interruptionOf } from "./shared/interruptions.ts";
import { writeError, writeOutput } from "./shared/terminal.ts";

/**
 * The commands that a member of the `trivet` group runs without sudo. Members can become root, but stopping or deleting
 * a node should still take a deliberate `sudo`.
 */
const memberCommands =
  /^(status|check|certs|config|enable|disable|addons|history|images .+|settings (list|get)|(registry|volumes) list)$/;

export function rootCommand(): Command {
  return new Command("trivet")
    .description("A lean Kubernetes with automatic high availability")
    .showHelpAfterError("(run the command with --help for usage)")
    .configureOutput({ writeOut: writeOutput, writeErr: writeError })
    .exitOverride()
    .enablePositionalOptions();
}

/** Runs the program. A failure prints one line on standard error and sets a non-zero exit code. */
export async function runProgram(program: Command, args: string[]): Promise<void> {
  let path = "";
  const report = (error: unknown): void => {
    const { message, exitCode } = describeFailure(error, `trivet ${path}`.trim());
    writeError(`trivet: ${message}\n`);
    if (process.env["TRIVET_DEBUG"] !== undefined) writeError(`${toError(error).stack}\n`);
    process.exitCode = exitCode;
  };
  const exitWith = (error: unknown): never => {
    report(error);
    process.exit();
  };
  process.stdout.on("error", (cause) => {
    // The reader may close the pipe early, as in `trivet status | head -1`.
    if (hasCode(cause, "EPIPE")) process.exit(0);
    exitWith(Object.assign(cause, { path: "standard output" }));
  });
  // An operation must not stop halfway because its progress cannot be shown.
  process.stderr.on("error", () => undefined);
  program.hook("preAction", async (_, command) => {
    path = pathOf(command);
    if (process.getuid?.() !== 0 && memberCommands.test(path))
      await (await import("./group/member.ts")).repeatAsRoot(command.opts(), args);
    // The stack of a node's crash belongs in its log.
    if (path !== "serve") process.on("uncaughtException", exitWith);
    const message = interruptionOf(path);
    if (message !== undefined)
      explainInterruption(command.opts()["dryRun"] === true ? "nothing was changed" : message);
  });
  try {
    if (args.length === 0) program.outputHelp();
    else await program.parseAsync(args, { from: "user" });
  } catch (error) {
    if (error instanceof CommanderError) process.exitCode = error.exitCode;
    else report(error);
  }
}

/** Returns the words that select the command, such as "users add". */
export function pathOf(command: Command): string {
  return command.parent ? `${pathOf(command.parent)} ${command.name()}`.trim() : "";
}

function explainInterruption(message: string): void {
  process.on("SIGINT", function onInterrupt() {
    // Another listener cleans up first, and then exits or raises the signal again.
    if (process.listenerCount("SIGINT") > 1) return;
    writeError(`\ntrivet: interrupted: ${message}\n`);
    // A shell stops its script only if the command dies of the signal.
    process.off("SIGINT", onInterrupt).kill(process.pid, "SIGINT");
  });
}
