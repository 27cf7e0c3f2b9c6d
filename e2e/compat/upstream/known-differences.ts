/** Applies `known-differences.yaml`, which lists the accepted differences between Trivet and kube-apiserver 1.34. */
import { readFileSync } from "node:fs";
import { parse } from "yaml";

interface KnownDifference {
  /** Matches the description of a request, such as "Job/full create spec.completions removed". */
  request?: string;
  /** Matches the printed difference: the request and both responses. */
  difference?: string;
  /** Matches response text that is replaced by `as`, or else removed, before the comparison. */
  text?: string;
  as?: string;
  reason: string;
}

const known = parse(
  readFileSync(new URL("known-differences.yaml", import.meta.url), "utf8"),
) as KnownDifference[];

export const knownDifferingRequests = known.flatMap(({ request }) =>
  request === undefined ? [] : [new RegExp(request)],
);
const differencePatterns = known.flatMap(({ difference }) =>
  difference === undefined ? [] : [new RegExp(difference, "s")],
);
const rewordings = known.flatMap(({ text, as = "" }) =>
  text === undefined ? [] : [[new RegExp(text, "g"), as] as const],
);

export function isKnownDifference(about: string, upstream: string, trivet: string): boolean {
  const printed = `${about}\nupstream: ${upstream}\ntrivet: ${trivet}`;
  return differencePatterns.some((each) => each.test(printed));
}

/** Rewrites text from either server into wording that is the same for both Kubernetes versions. */
export function normalizeWording(text: string): string {
  return rewordings.reduce((result, [pattern, as]) => result.replace(pattern, as), text);
}

/** By kind, the field that is set since 1.37, which no feature gate of 1.34 enables. */
const addedFields = {
  HorizontalPodAutoscaler: "generation",
  CSIDriver: "preventPodSchedulingIfMissing",
  CSINode: "status",
};

/** Removes that field from JSON, YAML or a message that quotes JSON, if `subject` mentions its kind. */
export function withoutAddedFields(subject: string, text: string): string {
  let rest = text;
  for (const [kind, name] of Object.entries(addedFields)) {
    if (!subject.includes(kind)) continue;
    const member = String.raw`(\\*"|)(?:f:)?${name}\1: ?(?:\d+|false|\{\})(?![.\w])`;
    for (const pattern of [String.raw`,\s*${member}`, String.raw`${member},\s*`, String.raw`\n *${member}`])
      rest = rest.replace(new RegExp(pattern, "g"), "");
  }
  // In protobuf, the generation is field 7 of the metadata.
  return subject === "HorizontalPodAutoscaler" ? rest.replace(/\n +7: \d+$/gm, "") : rest;
}

/** Splits Warning headers, and drops the warnings that only one Kubernetes version has. */
export function commonWarnings(headers: readonly string[]): string[] {
  return headers
    .flatMap((each) => each.split(/, (?=299 - ")/))
    .map(normalizeWording)
    .filter((each) => each !== '299 - ""');
}

/** Sorts and deduplicates causes. Kubernetes 1.34 validates most updates twice, and 1.36 does not. */
export function distinctCauses<Cause>(causes: readonly Cause[]): Cause[] {
  const texts = new Set(causes.map((each) => normalizeWording(JSON.stringify(each))));
  return [...texts].sort().map((each) => JSON.parse(each) as Cause);
}
