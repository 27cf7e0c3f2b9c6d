/** Recognizes the fields that Kubernetes 1.37 sets in objects, and that the recordings of 1.36 therefore lack. */
import type { Difference } from "../json.ts";

/** By resource, the name of the field and its possible values. */
const addedFields = [
  ["statefulsets", "maxUnavailable", /^1$/],
  ["csidrivers", "preventPodSchedulingIfMissing", /^false$/],
  ["horizontalpodautoscalers", "generation", /^[1-9]\d*$/],
] as const;

/** Whether the difference consists only of such a field, or of its entry in managedFields. */
export function isAddedField(requestPath: string, { path, expected, actual }: Difference): boolean {
  const [, name, values] = addedFields.find(([plural]) => requestPath.includes(`/${plural}`)) ?? [];
  if (values === undefined) return false;
  if (typeof expected === "string" && typeof actual === "string") {
    // The text is YAML, indented JSON, or a message that quotes JSON. Commas depend on the position of the member.
    const member = new RegExp(`(?:\\n *)?\\\\*"?(?:f:${name}\\\\*"?: ?\\{\\}|${name}\\\\*"?: ?(\\w+))`, "g");
    const rest = actual.replace(member, (all, value?: string) =>
      value === undefined || values.test(value) ? "" : all,
    );
    return rest !== actual && rest.replaceAll(",", "") === expected.replaceAll(",", "");
  }
  if (expected !== undefined) return false;
  return path.at(-1) === `f:${name}` || (path.at(-1) === name && values.test(JSON.stringify(actual)));
}
