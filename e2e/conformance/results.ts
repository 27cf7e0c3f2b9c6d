/** Stores the results of Kubernetes' end-to-end suite across runs, and decides whether they are acceptable. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import type { KnownFailure } from "./known-failures.ts";

const resultSchema = v.object({
  name: v.string(),
  /** `skipped` means that the test started and found a precondition unmet. */
  state: v.picklist(["passed", "failed", "skipped", "interrupted"]),
  seconds: v.number(),
  message: v.string(),
});
export type TestResult = v.InferOutput<typeof resultSchema>;

const maxPrintedMessageLength = 400;

export class Results {
  readonly #knownFailures: readonly KnownFailure[];
  /** Tests may share a name, and then always run together. */
  readonly #byName = new Map<string, TestResult[]>();

  constructor(knownFailures: readonly KnownFailure[]) {
    this.#knownFailures = knownFailures;
  }

  /** Replaces earlier results of the same tests. */
  record(tests: readonly TestResult[]): void {
    for (const [name, results] of Map.groupBy(tests, (test) => test.name)) this.#byName.set(name, results);
  }

  load(directory: string): void {
    const path = join(directory, "results.json");
    if (!existsSync(path))
      throw new Error(`${path} does not exist. Name the results directory of an earlier run.`);
    this.record(parseJson(v.array(resultSchema), readFileSync(path), path));
  }

  save(directory: string): void {
    writeFileSync(
      join(directory, "results.json"),
      JSON.stringify([...this.#byName.values()].flat(), undefined, 2),
    );
  }

  /** Whether the test has passed or has failed for a known cause, so that a resumed run omits it. */
  isSettled(name: string): boolean {
    return (
      this.#byName.get(name)?.every((test) => test.state === "passed" || this.#explain(test) !== undefined) ??
      false
    );
  }

  /** A run passes if every selected test finished, and every failure is known. A conformance test must pass. */
  summarize(selected: readonly string[], suiteErrors: readonly string[]): { text: string; passed: boolean } {
    const tests = selected.flatMap((name) => this.#byName.get(name) ?? []);
    const notes: string[] = [];
    const problems = suiteErrors.map((message) => `SUITE ERROR ${message.slice(0, maxPrintedMessageLength)}`);
    for (const test of tests) {
      const { name, state, message } = test;
      const known = this.#explain(test);
      if (known !== undefined) notes.push(`known failure: ${name}\n    ${known.reason}`);
      else if (state === "failed" || (state === "skipped" && isRequired(name)))
        problems.push(`${state.toUpperCase()} ${name}\n    ${message.slice(0, maxPrintedMessageLength)}`);
      else if (state === "passed" && this.#entriesFor(name).length > 0)
        notes.push(`passed, but listed as a known failure: ${name}`);
    }
    const count = (state: TestResult["state"]): number => tests.filter((test) => test.state === state).length;
    const notStarted = selected.filter((name) => !this.#byName.has(name)).length;
    const unfinished = notStarted + count("interrupted");
    if (unfinished > 0)
      problems.push(`UNFINISHED ${unfinished} of the selected tests. Continue with --resume.`);
    const list = tests.map(({ state, name, seconds }) => `${state.padEnd(7)} ${name} (${seconds} s)`);
    const total = `${count("passed")} of ${tests.length + notStarted} passed, ${count("failed")} failed, ${count("skipped")} skipped`;
    return { text: [...list, "", ...notes, ...problems, total].join("\n"), passed: problems.length === 0 };
  }

  #explain({ name, state, message }: TestResult): KnownFailure | undefined {
    return state === "failed" ? this.#entriesFor(name).find(({ cause }) => cause.test(message)) : undefined;
  }

  #entriesFor(name: string): KnownFailure[] {
    if (isRequired(name)) return [];
    return this.#knownFailures.filter(({ tests }) => tests.some((part) => name.includes(part)));
  }
}

function isRequired(name: string): boolean {
  return name.includes("[Conformance]");
}
