/** Reads the reports that test files write to a directory, and combines them. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { readIfExists } from "#lib/host/files.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { Skip } from "./skip-reporter.ts";
import type { Times } from "./times.ts";

export interface Report {
  /** A line for each test. */
  tests: string;
  /** The summary counters by name: tests, pass, fail and so on. */
  counts: Map<string, number>;
  /** The errors of the failed tests. */
  failures: string;
  skips: Skip[];
  /** Undefined if the file has not run to its end. */
  times: Times | undefined;
}

interface Outcome extends Times {
  /** Empty if the file has passed. */
  failure: string;
}

const countLine = /^ℹ (tests|suites|pass|fail|cancelled|skipped|todo) (\d+)$/gm;

export function splitArguments(args: readonly string[]): { flags: string[]; files: string[] } {
  const { flags = [], files = [] } = Object.groupBy(args, (each) =>
    each.startsWith("-") ? "flags" : "files",
  );
  return { flags, files };
}

export function reportDirectory(reports: string, file: string): string {
  return join(reports, encodeURIComponent(file));
}

/** Returns Node's flags for a report on stdout, and a list of the skipped tests in `directory`. */
export function reporterFlags(directory: string): string[] {
  return [
    "--test-reporter=spec",
    "--test-reporter-destination=stdout",
    `--test-reporter=${import.meta.dirname}/skip-reporter.ts`,
    `--test-reporter-destination=${join(directory, "skipped")}`,
  ];
}

export function writeOutcome(directory: string, outcome: Outcome): void {
  writeFileSync(join(directory, "outcome"), JSON.stringify(outcome));
}

export function readReport(directory: string): Report {
  const text = readIfExists(join(directory, "report")) ?? "";
  const [, tests = text, summary = "", failures = ""] =
    /^(.*?)^(ℹ tests \d+$.*?^ℹ duration_ms \S+$)(.*)/ms.exec(text) ?? [];
  const counts = new Map([...summary.matchAll(countLine)].map(([, name, count]) => [name!, Number(count)]));
  const outcome = JSON.parse(readIfExists(join(directory, "outcome")) ?? "null") as Outcome | null;
  return {
    tests,
    counts,
    failures: outcome?.failure ? `${outcome.failure}\n${failures.trim()}`.trim() : "",
    times: outcome ?? undefined,
    skips: (readIfExists(join(directory, "skipped"))?.match(/.+/g) ?? []).map(
      (line) => JSON.parse(line) as Skip,
    ),
  };
}

/** Formats the combined summary, as a single run of all files would have printed it. */
export function formatSummary(reports: readonly Report[]): string {
  const counts = new Map<string, number>();
  for (const [name, count] of reports.flatMap((each) => [...each.counts]))
    counts.set(name, (counts.get(name) ?? 0) + count);
  const lines = [...counts].map(([name, count]) => `ℹ ${name} ${count}\n`);
  const failures = reports.filter((each) => each.failures !== "").map((each) => `\n${each.failures}\n`);
  return ["\n", ...lines, ...failures].join("");
}

/** Lists each reason once, with its tests. */
export function formatSkips(skips: readonly Skip[]): string {
  const byReason = [...Map.groupBy(skips, ({ reason }) => reason)];
  return byReason
    .flatMap(([reason, tests]) => [`  ${reason}`, ...tests.map(({ test }) => `    - ${test}`)])
    .join("\n");
}

/** `allowed` lists keys of `needs`, separated by commas. If it is undefined, every skip is allowed. */
export function unexpectedSkips(skips: readonly Skip[], allowed: string | undefined): Skip[] {
  if (allowed === undefined) return [];
  const reasons = allowed.split(",").map((key) => new Map<string, string>(Object.entries(needs)).get(key));
  return skips.filter(({ reason }) => !reasons.includes(reason));
}
