/**
 * Protects objects from an interrupted copy. YAML has no end marker, so the first half of a file is often valid, and
 * applying it would remove the fields of the second half. Only the file's last object can be affected.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { historyAnnotation } from "./versions.ts";

/** Where the text of an object ends: provably at the object's end, at the end of a line, or within a line. */
export type Ending = "complete" | "line" | "mid-line";

export function endingOf(path: string, text: string): Ending {
  if (/\.json$/i.test(path) || /\n(---|\.\.\.)$/.test(text.trimEnd())) return "complete";
  return text.endsWith("\n") ? "line" : "mid-line";
}

/** Whether `after`, the result of a dry run, lacks a field, a list item or the end of a string that `before` has. */
export function losesContent(before: KubeObject, after: KubeObject, fieldManager: string): boolean {
  const contentOf = ({ metadata, status: _status, ...content }: KubeObject): unknown => ({
    content,
    annotations: { ...metadata.annotations, [historyAnnotation]: "" },
    // These reveal a field that has returned to its default.
    fields: metadata.managedFields?.find(({ manager }) => manager === fieldManager)?.fieldsV1 ?? {},
  });
  return isShortened(contentOf(before), contentOf(after));
}

function isShortened(before: unknown, after: unknown): boolean {
  if (after === undefined) return true;
  if (typeof before === "string")
    return typeof after === "string" && after !== before && before.startsWith(after);
  if (typeof before !== "object" || before === null) return false;
  // An added item shifts the others.
  if (Array.isArray(before) && Array.isArray(after) && after.length > before.length) return false;
  const entries = new Map(Object.entries(after ?? {}));
  return Object.entries(before).some(([key, value]) => isShortened(value, entries.get(key)));
}
