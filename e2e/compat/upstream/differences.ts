/** Normalizes responses for comparison, and describes where two responses differ. */
import { isDeepStrictEqual } from "node:util";
import { commonWarnings, distinctCauses, normalizeWording, withoutAddedFields } from "./known-differences.ts";
import type { Json, Mutation } from "./mutations.ts";
import type { ServerResponse } from "./server.ts";

/** By kind, the field manager in kube-apiserver that writes the initial conditions shortly after a create. */
export const backgroundWriters = new Map([
  ["APIService", "kube-apiserver"],
  ["FlowSchema", "api-priority-and-fairness-config-consumer-v1"],
]);

/** Returns the response without the values that vary between servers or runs. */
export function normalizeResponse({ status, warnings, body }: ServerResponse, sent: string): Json {
  const masked = JSON.parse(withoutAddedFields(sent, JSON.stringify(body)), (key, value: unknown) => {
    if (["uid", "resourceVersion", "creationTimestamp", "time"].includes(key)) return undefined;
    // A selfLink from the client is kept only in dry runs.
    if (key === "selfLink") return undefined;
    if (Array.isArray(value) && value.some(isBackgroundManager))
      return value.filter((each) => !isBackgroundManager(each));
    // Mask ports and addresses that the server allocated.
    if (/nodePort$/i.test(key) && !sent.includes(String(value))) return "allocated";
    if (typeof value === "string" && value.startsWith("10.96.") && !sent.includes(value)) return "allocated";
    if (typeof value === "string")
      return normalizeWording(value)
        .replace(/kube-api-access-[a-z0-9]{5}/g, "kube-api-access-x")
        .replace(/0xc[0-9a-f]+/g, "POINTER")
        // This CEL type name is derived from the current time.
        .replace(/\bselfType\d+/g, "selfType")
        // Errors show Go's internal form of a quantity, which depends on whether it was parsed or computed.
        .replace(/resource\.Quantity\{i:.*?\}, d:.*?\}, s:".*?", Format:".*?"/g, "resource.Quantity{")
        .replaceAll('{s: "0", Format: "DecimalSI"}', "{}")
        .replace(/Time:(time\.Date\(.*?\)|<nil>)/g, "Time:TIME")
        .replaceAll("\u00a0", " ")
        .replace(/X509SHA256=[0-9a-f]{64}/, "X509SHA256=HASH")
        // kube-apiserver chooses randomly at startup which of two equal elements its diffs mark as added.
        .replace(/\n {2}core\.[^]*/, (difference) => difference.split("\n").sort().join("\n"))
        .replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, "UID")
        .replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g, (time) => (isRecent(time) ? "now" : time));
    if (key === "causes" && Array.isArray(value)) return distinctCauses(value);
    // The order of field managers depends on the second in which they wrote.
    if (key === "managedFields" && Array.isArray(value))
      return value
        .map((each) => JSON.stringify(each))
        .sort()
        .map((each) => JSON.parse(each) as Json);
    return value;
  }) as { details?: { causes?: Json[] }; message?: Json } & Record<string, Json>;
  // Since 1.37, a CSINode has a status, which is empty.
  if (masked["kind"] === "CSINode" && isDeepStrictEqual(masked["status"], {})) delete masked["status"];
  // The message only repeats the causes, which have been sorted.
  if (status >= 400 && (masked.details?.causes?.length ?? 0) > 1) delete masked.message;
  return { status, warnings: commonWarnings(warnings).sort(), body: masked as Json };
}

function isBackgroundManager(value: unknown): boolean {
  const { manager } = (value ?? {}) as { manager?: string };
  return manager !== undefined && [...backgroundWriters.values()].includes(manager);
}

/** Reports whether a server wrote the timestamp during this comparison. */
function isRecent(time: string): boolean {
  return Math.abs(Date.now() - Date.parse(time)) < 3_600_000;
}

export function categoryOf(text: string, change: readonly Mutation[]): string {
  let category = text;
  for (const { value } of change)
    if (typeof value === "string" && value.length > 1) category = category.replaceAll(value, "");
  return category.replace(/\\".*?\\"|\d+/g, "");
}

/** Describes the first four fields in which the values differ, as one text per side. */
export function describeDifferingFields(left: Json, right: Json): [string, string] {
  const found: [string, string][] = [];
  const walk = (a: Json | undefined, b: Json | undefined, path: string): void => {
    if (found.length >= 4 || isDeepStrictEqual(a, b)) return;
    if (typeof a === "object" && typeof b === "object" && a !== null && b !== null) {
      for (const key of new Set([...Object.keys(a), ...Object.keys(b)]))
        walk((a as Record<string, Json>)[key], (b as Record<string, Json>)[key], `${path}.${key}`);
    } else {
      const [left, right] = [JSON.stringify(a) ?? "nothing", JSON.stringify(b) ?? "nothing"];
      let same = 0;
      while (same < left.length && left[same] === right[same]) same += 1;
      const from = same > 200 ? same - 100 : 0;
      const text = (value: string): string =>
        `${path.slice(1)}: ${from > 0 ? "..." : ""}${value.slice(from, from + 400)}`;
      found.push([text(left), text(right)]);
    }
  };
  walk(left, right, "");
  return [found.map(([a]) => a).join("\n"), found.map(([, b]) => b).join("\n")];
}
