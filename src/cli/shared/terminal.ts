/** The only way in which a command writes text. Any text can contain names and values that the cluster's users chose. */
import { escapeControls } from "#lib/base/control-characters.ts";

export function writeOutput(text: string): void {
  process.stdout.write(escapeControls(text));
}

export function writeError(text: string): void {
  process.stderr.write(escapeControls(text));
}
