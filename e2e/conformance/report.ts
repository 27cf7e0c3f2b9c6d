/** Reads Ginkgo's JSON report. */
import type { TestResult } from "./results.ts";

export interface Report {
  /** Without the tests that were filtered out or never started. */
  tests: TestResult[];
  /** Failures outside any test, such as in the suite's setup. */
  suiteErrors: string[];
}

interface GinkgoReport {
  SpecialSuiteFailureReasons: string[] | null;
  SpecReports: GinkgoSpec[] | null;
}

interface GinkgoSpec {
  ContainerHierarchyTexts: string[] | null;
  LeafNodeType: string;
  LeafNodeText: string;
  State: string;
  /** In nanoseconds. */
  RunTime: number;
  /** Zero for a test that did not start, and for every test of a dry run, which reports the selected ones as passed. */
  NumAttempts: number;
  Failure?: { Message: string };
}

export function parseReport(json: string): Report {
  const [report] = JSON.parse(json) as GinkgoReport[];
  if (report === undefined)
    return { tests: [], suiteErrors: ["a test process died, so Ginkgo reported no results. See e2e.log."] };
  const specs = (report.SpecReports ?? []).filter(({ LeafNodeType }) => LeafNodeType === "It");
  const hooks = (report.SpecReports ?? []).filter(({ LeafNodeType }) => LeafNodeType !== "It").map(toResult);
  return {
    tests: specs.filter((spec) => spec.NumAttempts > 0 || spec.State === "passed").map(toResult),
    suiteErrors: [
      ...(report.SpecialSuiteFailureReasons ?? []),
      ...hooks.filter(({ state }) => state === "failed").map(({ message }) => message),
    ],
  };
}

function toResult({ State: state, ...spec }: GinkgoSpec): TestResult {
  return {
    name: [...(spec.ContainerHierarchyTexts ?? []), spec.LeafNodeText].filter(Boolean).join(" "),
    // Ginkgo's other states are kinds of failure: panicked, timedout and aborted.
    state: state === "passed" || state === "skipped" || state === "interrupted" ? state : "failed",
    seconds: Math.round(spec.RunTime / 1e9),
    message: (spec.Failure?.Message ?? "").replaceAll(/\s+/g, " "),
  };
}
