/** Tests the conformance runner's verdict and argument checks. They need neither upstream's suite nor a lab. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { run } from "../harness/harness.ts";
import { readKnownFailures } from "./known-failures.ts";
import { parseOptions } from "./options.ts";
import { parseReport } from "./report.ts";
import { Results } from "./results.ts";

function spec(name: string, state: string, fields = {}) {
  return {
    ContainerHierarchyTexts: ["[sig-apps] Job"],
    LeafNodeType: "It",
    LeafNodeText: name,
    State: state,
    RunTime: 2e9,
    NumAttempts: 1,
    ...(state !== "passed" && { Failure: { Message: "no\n  pod" } }),
    ...fields,
  };
}

const known = [{ reason: "needs a GPU", cause: /no pod/, tests: ["Job trains"] }];
const fullName = (name: string) => `[sig-apps] Job ${name}`;
const report = (...specs: object[]) => parseReport(JSON.stringify([{ SpecReports: specs }]));

function summarize(selected: string[], ...specs: object[]) {
  const { tests, suiteErrors } = report(...specs);
  const results = new Results(known);
  results.record(tests);
  return results.summarize(selected.map(fullName), suiteErrors);
}

test("the summary lists each selected test, and then the failures", () => {
  assert.deepEqual(summarize(["a", "b"], spec("b", "timedout"), spec("a", "passed")), {
    text: `passed  [sig-apps] Job a (2 s)
failed  [sig-apps] Job b (2 s)

FAILED [sig-apps] Job b
    no pod
1 of 2 passed, 1 failed, 0 skipped`,
    passed: false,
  });
});

test("a known failure does not fail the run, and is reported when it starts to pass", () => {
  const failing = summarize(["trains"], spec("trains", "failed"));
  assert.equal(failing.passed, true);
  assert.match(failing.text, /needs a GPU\n0 of 1 passed, 1 failed/);
  assert.match(summarize(["trains"], spec("trains", "passed")).text, /^passed, but listed/m);
});

test("a listed test fails the run unless its message has the known cause", () => {
  const passes = (Message: string) =>
    summarize(["trains"], spec("trains", "failed", { Failure: { Message } })).passed;
  assert.equal(passes("connection refused"), false);
  assert.equal(passes(`${"long ".repeat(500)}no pod`), true);
});

test("a conformance test may neither be a known failure nor skip itself", () => {
  const name = "trains [Conformance]";
  for (const state of ["failed", "skipped"]) assert.equal(summarize([name], spec(name, state)).passed, false);
  assert.equal(summarize(["a"], spec("a", "skipped")).passed, true);
});

test("a run fails if a test did not finish, or if the suite's teardown failed", () => {
  assert.equal(summarize(["a"], spec("a", "skipped", { NumAttempts: 0 })).passed, false);
  assert.equal(summarize(["trains"], spec("trains", "interrupted")).passed, false);
  const teardown = spec("", "failed", { LeafNodeType: "SynchronizedAfterSuite" });
  assert.equal(summarize(["a"], spec("a", "passed"), teardown).passed, false);
});

test("an empty report fails the run and points to the log", () => {
  const { text, passed } = new Results(known).summarize([fullName("a")], parseReport("[]").suiteErrors);
  assert.equal(passed, false);
  assert.match(text, /a test process died.* e2e\.log/);
});

test("each known failure has a cause that an arbitrary failure does not match", () => {
  const entries = readKnownFailures();
  assert.notEqual(entries.length, 0);
  for (const { cause } of entries) assert.doesNotMatch("an error occurred", cause);
});

const suite = mkdtempSync(join(tmpdir(), "trivet-suite-"));
after(() => rmSync(suite, { recursive: true }));
mkdirSync(join(suite, "images"));
for (const name of ["e2e.test", "a.tar", "images/b.tar.gz", "notes.txt"])
  writeFileSync(join(suite, name), "", { mode: 0o755 });

test("a resumed run repeats only the unsettled tests, and counts the earlier results", () => {
  const first = new Results(known);
  assert.throws(() => first.load(suite), /results\.json does not exist/);
  first.record(
    report(spec("a", "passed"), spec("b", "failed"), spec("c", "interrupted"), spec("trains", "failed"))
      .tests,
  );
  first.save(suite);
  const second = new Results(known);
  second.load(suite);
  const selected = ["a", "b", "c", "d", "trains"];
  const pending = selected.filter((name) => !second.isSettled(fullName(name)));
  assert.deepEqual(pending, ["b", "c", "d"]);
  second.record(report(...pending.map((name) => spec(name, "passed"))).tests);
  assert.match(second.summarize(selected.map(fullName), []).text, /GPU\n4 of 5 passed, 1 failed/);
});

test("image archives are found in the suite's directory and one level below", () => {
  const options = parseOptions(["--suite", suite, "--kill-leader", "30", "--idle", "10m"]);
  assert.deepEqual(options.suite.imageArchives, [join(suite, "a.tar"), join(suite, "images/b.tar.gz")]);
  assert.deepEqual(
    [options.suite.ginkgo, options.killIntervalMs, options.idleMs],
    [undefined, 30_000, 600_000],
  );
});

test("an invalid argument gets one error line and exit code 2", async () => {
  const cases: [string[], RegExp][] = [
    [[], /--suite/],
    [["--suite", join(suite, "absent")], /No such directory/],
    [["--suite", join(suite, "images")], /no executable e2e\.test/],
    [["--suite", "/var/lib"], /cannot see/],
    [["--suite", suite, "--kill-leader", "soon"], /Expected a duration/],
    [["--suite", suite, "--procs", "0"], /from 1 to 64/],
    [["--suite", suite, "--set", "dra,gpu"], /The sets are conformance, /],
    [["--suite", suite, "--set", "dra,replicated-storage"], /replicated-storage does not use a lab/],
  ];
  for (const [args, expected] of cases) {
    const { code, stderr } = await run(process.execPath, [`${import.meta.dirname}/main.ts`, ...args]);
    assert.match(stderr, expected);
    assert.deepEqual([code, stderr.trim().split("\n").length], [2, 1]);
  }
});
