/** Confirmation prompts for destructive operations. */
import { createInterface } from "node:readline/promises";
import { escapeControls } from "#lib/base/control-characters.ts";
import { hasCode } from "#lib/base/errors.ts";
import { writeError } from "./terminal.ts";

/** Returns whether the user answered yes. Throws `nonInteractiveError` if standard input is not a terminal. */
export async function promptYesNo(question: string, nonInteractiveError: string): Promise<boolean> {
  if (!process.stdin.isTTY) throw new Error(nonInteractiveError);
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  try {
    return /^y(es)?$/i.test((await terminal.question(`${escapeControls(question)} [y/N] `)).trim());
  } catch (error) {
    // Ctrl-C and Ctrl-D abort the question.
    if (!hasCode(error, "ABORT_ERR")) throw error;
    writeError("\n");
    return false;
  } finally {
    terminal.close();
  }
}

export async function requireConfirmation(question: string, nonInteractiveError: string): Promise<void> {
  if (!(await promptYesNo(question, nonInteractiveError))) throw new Error("nothing was changed");
}
