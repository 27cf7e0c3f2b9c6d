/** Settings, generators and the oracle for the fuzz tests of parsers. `scripts/fuzz.ts` runs such a test for longer. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import * as fc from "./fast-check.test-support.ts";
import { editedInputs } from "./fuzz-edits.test-support.ts";
import type { Grammar } from "./fuzz-edits.test-support.ts";

export interface Target extends Grammar {
  /** `text` is the input decoded as UTF-8. Assertions about the result belong here too. */
  parse: (text: string, bytes: Buffer) => unknown;
  /** The classes of the errors with which the parser rejects input. `Error` stands only for itself. */
  errors?: readonly (new (...args: never[]) => Error)[];
  /** The size of the largest input that can reach the parser. */
  maxBytes: number;
  /** Replaces the number of inputs for a slow parser. */
  runs?: number;
  /** Inputs that once caused a fault. */
  regressions?: readonly (string | Buffer)[];
}

/** A linear parser needs a fraction of this for the largest input. CPU time does not depend on the machine's load. */
const maxCpuMs = 5000;
/** Large inputs are slow, so only a timed run generates them. */
const maxBytesUntimed = 20_000;
const batchSize = 50;

/**
 * Declares a test for each parser: it accepts its seeds, and for any input it returns or throws a declared error, within
 * bounded CPU time. Each parser gets `runs` inputs, or its share of FUZZ_SECONDS.
 */
export function fuzzParsers(runs: number, targets: Readonly<Record<string, Target>>): void {
  const shareMs = (1000 * Number(process.env["FUZZ_SECONDS"] ?? 0)) / Object.keys(targets).length;
  let unfinished = 0;
  for (const [name, target] of Object.entries(targets))
    test(`${name}: any input is parsed or rejected with bounded work`, async (t) => {
      // A timed run stops at its first failure, so that the input file keeps the cause.
      if (shareMs > 0 && unfinished > 0) return t.skip("an earlier parser failed");
      unfinished++;
      const { numRuns } = fuzzOptions(target.runs ?? runs);
      for (const valid of target.seeds) await target.parse(valid.toString(), Buffer.from(valid));
      for (const input of target.regressions ?? []) await check(target, Buffer.from(input));
      const maxBytes = shareMs > 0 ? target.maxBytes : Math.min(target.maxBytes, maxBytesUntimed);
      const inputs = editedInputs(target, maxBytes);
      const endMs = performance.now() + shareMs;
      let count = 0;
      const isDone = (): boolean => (shareMs > 0 ? performance.now() > endMs : count >= numRuns);
      while (!isDone())
        for (const build of await fc.sample(inputs, { seed: fc.seed + count, numRuns: batchSize })) {
          if (isDone()) break;
          await check(target, build());
          count++;
        }
      unfinished--;
      t.diagnostic(`${name}: ${count} inputs`);
    });
}

async function check({ parse, errors = [] }: Target, input: Buffer): Promise<void> {
  // The file outlives a process that hangs or runs out of memory.
  const inputFile = process.env["FUZZ_INPUT_FILE"];
  if (inputFile !== undefined) writeFileSync(inputFile, input);
  const before = process.threadCpuUsage();
  try {
    await parse(input.toString(), input);
  } catch (cause) {
    const isDeclared = errors.some((type) =>
      type === Error ? (cause as object).constructor === Error : cause instanceof type,
    );
    if (!isDeclared || isFromRuntime(cause)) throw new Error(`failed on ${describe(input)}`, { cause });
  }
  const cpuMs = Math.round(process.threadCpuUsage(before).user / 1000);
  if (cpuMs > maxCpuMs) assert.fail(`used ${cpuMs} ms of CPU time on ${describe(input)}`);
}

/** Some parsers declare RangeError or SyntaxError, which V8 and Node also throw, without a type of their own. */
function isFromRuntime(error: unknown): boolean {
  const { message, code } = error as NodeJS.ErrnoException;
  return (
    code === "ERR_OUT_OF_RANGE" ||
    code === "ERR_BUFFER_OUT_OF_BOUNDS" ||
    /^(Maximum (call stack|BigInt)|Invalid (string|array|time|count|code point|regular)|Array buffer|Cannot convert|The number .* cannot be converted)/.test(
      message,
    )
  );
}

/** Abbreviates repetitions, so that an amplified input fits on a line. */
function describe(input: Buffer): string {
  const text = input
    .toString("latin1")
    .replaceAll(/(.{1,40}?)\1{9,999}/gs, (all, unit: string) => `«${unit}»×${all.length / unit.length}`)
    .replaceAll(/(«.{1,40}?»×1000)\1+/gs, (all, unit: string) => `${unit}×${all.length / unit.length}`);
  return `${input.length} bytes: ${JSON.stringify(text.slice(0, 600))}`;
}

/** FUZZ_RUNS selects a longer run. */
export function fuzzOptions(defaultRuns: number): { numRuns: number } {
  return { numRuns: Number(process.env["FUZZ_RUNS"] ?? defaultRuns) };
}

/** Joins `count` distinct items with commas, for the input of a regression. */
export function numbered(count: number, item: (index: number) => string): string {
  return Array.from({ length: count }, (_, index) => item(index)).join();
}

export const anyBytes = fc.uint8Array({ maxLength: 40, size: "max" }).map((bytes) => Buffer.from(bytes));

/** Valid input with up to three bytes replaced, inserted or removed. */
export function mutated(valid: fc.Arbitrary<Uint8Array>): fc.Arbitrary<Buffer> {
  const edit = fc.tuple(fc.noBias(fc.nat()), fc.nat(255), fc.constantFrom("replace", "insert", "remove"));
  return fc.tuple(valid, fc.array(edit, { maxLength: 3 })).map(([input, edits]) => {
    const bytes = [...input];
    for (const [at, byte, kind] of edits)
      bytes.splice(at % (bytes.length + 1), kind === "insert" ? 0 : 1, ...(kind === "remove" ? [] : [byte]));
    return Buffer.from(bytes);
  });
}

export function splitEvery(bytes: Buffer, sizeBytes: number): Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / sizeBytes) }, (_, at) =>
    bytes.subarray(at * sizeBytes, (at + 1) * sizeBytes),
  );
}
