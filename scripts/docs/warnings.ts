/** Finds warning boxes that are not about a command whose purpose is to destroy something. Other risks need a fix. */
import { marked } from "marked";

const destroyingCommands = [
  /\btrivet (reset|recover)\b/,
  /\b(backups|lab) restore\b/,
  /\blab down\b/,
  /\bvolumes (remove|promote|resolve)\b/,
  /\bmigrate --abort\b/,
  /\bpurge\b/,
  /\b(mkfs|pvcreate|kubectl delete|snap remove|k3s-uninstall)\b/,
];

/** Returns the first line of each box that neither names such a command nor precedes a code block with one. */
export function needlessWarnings(markdown: string): string[] {
  const blocks = marked.lexer(markdown).filter(({ type }) => type !== "space");
  return blocks.flatMap(({ raw }, index) => {
    const firstLine = /^> \[!(?:WARNING|CAUTION)\]\n> (.*)/.exec(raw)?.[1];
    if (firstLine === undefined) return [];
    const next = blocks[index + 1];
    const code = [...(raw.match(/`[^`]+`/g) ?? []), next?.type === "code" ? next.raw : ""].join("\n");
    return destroyingCommands.some((each) => each.test(code)) ? [] : firstLine;
  });
}
