/** Keeps untrusted text from controlling a terminal. */

const controlCharacters = /(?![\t\n])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/**
 * Escapes control characters other than tabs and line feeds, and the characters that reorder text. The notation is that
 * of JSON, so a JSON document keeps its value.
 */
export function escapeControls(text: string): string {
  return text.replaceAll(
    controlCharacters,
    (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
