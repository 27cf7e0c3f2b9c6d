import assert from "node:assert/strict";
import { test } from "node:test";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { SummarizingLogger } from "./summarizing-logger.ts";

function createFixture() {
  const clock = new SimulatedClock();
  const lines: Record<string, unknown>[] = [];
  const write = (level: string) => (message: string, fields?: Record<string, unknown>) =>
    void lines.push({ level, message, ...fields });
  const output = { debug: write("debug"), info: write("info"), warn: write("warn"), error: write("error") };
  const advance = (ms: number): void => {
    const untilMs = clock.monotonicMs() + ms;
    while (clock.time.step(untilMs));
  };
  return { logger: new SummarizingLogger(output, clock), lines, clock, advance };
}

const occurrences = (lines: Record<string, unknown>[]): number =>
  lines.reduce((sum, { leftOut = 0 }) => sum + 1 + Number(leftOut), 0);

test("a flood about many objects becomes ten lines and one summary of limited length", () => {
  const { logger, lines, advance } = createFixture();
  for (let index = 0; index < 10_000; index++) logger.warn("full", { name: `pod-${index}`, queue: "events" });
  assert.deepEqual(lines.at(-1), { level: "warn", message: "full", name: "pod-9", queue: "events" });
  advance(60_000);
  assert.deepEqual([lines.length, occurrences(lines)], [11, 10_000]);
  const { name, ...others } = lines[10]!["leftOutValues"] as { name: string[] };
  assert.deepEqual([name[0], name.at(-1), others], ["pod-10", `(${9990 - (name.length - 1)} more)`, {}]);
  assert.ok(JSON.stringify(lines[10]).length < 4000);
});

test("a persistent failure is logged three times and then once a minute, and hides no other", () => {
  const { logger, lines, advance } = createFixture();
  for (let attempt = 0; attempt < 600; attempt++) {
    logger.error("failed", { pod: "noisy", attempt });
    advance(1000);
  }
  assert.equal(lines.length, 3 + 9);
  assert.deepEqual(lines[3], { level: "error", message: "failed", pod: "noisy", attempt: 62, leftOut: 59 });
  logger.error("failed", { pod: "quiet" });
  assert.deepEqual(lines.at(-1), { level: "error", message: "failed", pod: "quiet" });
  logger.flush();
  assert.equal(occurrences(lines), 601);
});

test("a summary names an object that occurred once during a flood", () => {
  const { logger, lines } = createFixture();
  for (let index = 0; index < 1000; index++)
    logger.warn("failed", { pods: [index === 900 ? "quiet" : "noisy"], error: `sandbox ${index} exited` });
  logger.flush();
  assert.deepEqual((lines[10]!["leftOutValues"] as { pods: string[] }).pods, ["noisy", "quiet"]);
});

test("a timer runs only while a summary is pending, and a message that was absent is logged again", () => {
  const { logger, lines, clock, advance } = createFixture();
  for (let index = 0; index < 3; index++) logger.warn("failed");
  assert.equal(clock.timers, 0);
  for (let index = 0; index < 3; index++) logger.warn("failed");
  advance(3_600_000);
  logger.warn("failed");
  assert.deepEqual(
    lines.map(({ leftOut }) => leftOut),
    [undefined, undefined, undefined, 2, undefined],
  );
  assert.equal(clock.timers, 1);
});

test("summaries are written early if too many messages repeat", () => {
  const { logger, lines } = createFixture();
  for (let index = 0; index < 5000; index++) logger.warn(`message ${Math.floor(index / 5)}`);
  assert.ok(lines.filter((line) => "leftOut" in line).length > 700);
  logger.flush();
  assert.equal(occurrences(lines), 5000);
});

test("information and the summaries of other threads are never left out", () => {
  const { logger, lines } = createFixture();
  for (let index = 0; index < 20; index++) {
    logger.info("started");
    logger.warn("slow request", { leftOut: 7 });
  }
  assert.equal(lines.length, 40);
});
