/**
 * Derives a parser's fuzz inputs from valid ones. Small edits reach its error paths. Amplifiers repeat or nest a part
 * many times, which exposes recursion without a limit, quadratic time and excessive allocation.
 */
import * as fc from "./fast-check.test-support.ts";

export interface Grammar {
  /** Valid inputs. */
  seeds: readonly (string | Buffer)[];
  /** Significant fragments that the seeds lack. */
  tokens?: readonly string[];
  /** Pairs of opening and closing text that can be nested. */
  brackets?: readonly (readonly [open: string, close: string])[];
}

/** Edits work on Latin-1 text, which has one character for each byte. */
type Edit = (text: string) => string;

const extremes = [
  ..."0 -1 255 65536 2147483648 4294967295 9007199254740993 18446744073709551616 1e999999999".split(" "),
  ..."__proto__ constructor null".split(" "),
  ...["", " ", "\t", "\n", "\r", "\0", "\\", "\u2028", "é", "😀"].map(latin1),
  "\xff\xff\xff\xff",
  "\x7f\xff\xff\xff",
  "\xff\xff\xff\x7f",
  "\0\0\0\0",
];

const anyIndex = fc.noBias(fc.nat());
const oneOf = <T>(values: readonly T[]): fc.Arbitrary<T> => anyIndex.map((at) => values[at % values.length]!);

/** Generates functions that build an input, so that a batch of large inputs takes no memory. */
export function editedInputs(grammar: Grammar, maxBytes: number): fc.Arbitrary<() => Buffer> {
  const seeds = grammar.seeds.map(latin1);
  const token = fc.oneof(
    oneOf([...new Set(seeds.flatMap((seed) => tokensOf(seed)))]),
    oneOf([...extremes, ...(grammar.tokens ?? []).map(latin1)]),
  );
  // Most amplified inputs are small, because many of those take the time of a large one.
  const size = oneOf([1, 2, 8, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192]).map((divisor) =>
    Math.max(Math.floor(maxBytes / divisor), 100),
  );
  const small = smallEdits(seeds, token);
  const large = amplifiers(grammar, token, size);
  const edits = fc.oneof(
    { weight: 6, arbitrary: fc.array(small, { minLength: 1, maxLength: 4 }) },
    { weight: 2, arbitrary: fc.tuple(large) },
    { weight: 1, arbitrary: fc.tuple(small, large) },
    { weight: 1, arbitrary: fc.tuple(large, large) },
  );
  return fc.noBias(fc.tuple(oneOf(seeds), edits)).map(([seed, all]) => () => {
    const edited = all.reduce((text: string, edit: Edit) => edit(text), seed);
    return Buffer.from(edited.slice(0, maxBytes), "latin1");
  });
}

function smallEdits(seeds: readonly string[], token: fc.Arbitrary<string>): fc.Arbitrary<Edit> {
  const byte = fc.nat(255).map((code) => String.fromCharCode(code));
  const excerpt = fc
    .tuple(oneOf(seeds), anyIndex, fc.nat(12))
    .map(([seed, at, count]) => cut(seed, at, count)[1]);
  return fc.oneof(
    fc
      .tuple(anyIndex, fc.oneof(byte, token), oneOf([0, 1, -1, -1]))
      .map(([at, added, count]) => (text: string) => {
        const start = at % (text.length + 1);
        // Overwriting keeps the offsets of a binary format intact.
        return text.slice(0, start) + added + text.slice(start + (count < 0 ? added.length : count));
      }),
    replacing(
      oneOf([0, 1, 1, 2, 5]),
      token.map((added) => () => added),
    ),
    replacing(
      oneOf([0, 1, 3]),
      excerpt.map((added) => () => added),
    ),
    replacing(
      oneOf([1, 1, 2, Infinity]),
      fc.constant(() => ""),
    ),
  );
}

function amplifiers(
  { brackets = [] }: Grammar,
  token: fc.Arbitrary<string>,
  size: fc.Arbitrary<number>,
): fc.Arbitrary<Edit> {
  const copies = (unit: string, bytes: number): number =>
    Math.floor((0.9 * bytes) / Math.max(unit.length, 1));
  const repeat = (unit: string, bytes: number): string => unit.repeat(copies(unit, bytes));
  /** Distinct copies grow sets and maps. The counter follows the first word or the last one. */
  const number = (unit: string, bytes: number): string => {
    const ends = Array.from(unit.matchAll(/\w+/g), (word) => word.index + word[0].length);
    const at = ends.at(-(unit.length % 2)) ?? 0;
    const [head, tail] = [unit.slice(0, at), unit.slice(at)];
    const length = copies(`${unit}0000`, bytes);
    return Array.from({ length }, (_, index) => head + index.toString(36) + tail).join("");
  };
  const length = fc.oneof(fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: 24 }));
  const run = fc.array(token, { minLength: 1, maxLength: 2 }).map((tokens) => tokens.join(""));
  const nest = fc.tuple(oneOf(brackets.length > 0 ? brackets : [["", ""] as const]), size);
  return fc.oneof(
    replacing(
      length,
      size.map((bytes) => (part) => repeat(part, bytes)),
    ),
    replacing(
      length,
      size.map((bytes) => (part) => number(part, bytes)),
    ),
    replacing(
      oneOf([0, 0, Infinity]),
      fc.tuple(run, size).map(
        ([unit, bytes]) =>
          () =>
            repeat(unit, bytes),
      ),
    ),
    fc.tuple(oneOf([repeat, number]), size).map(
      ([amplify, bytes]) =>
        (text: string) =>
          amplify(text, bytes) || text,
    ),
    replacing(
      oneOf([0, 1, 1, 3]),
      nest.map(([[open, close], bytes]) => (part) => {
        const depth = copies(open + close, bytes);
        return open.repeat(depth) + part + close.repeat(depth);
      }),
    ),
  );
}

/** Replaces `count` consecutive tokens at a random place. */
function replacing(count: fc.Arbitrary<number>, replacement: fc.Arbitrary<Edit>): fc.Arbitrary<Edit> {
  return fc.tuple(anyIndex, count, replacement).map(([at, length, replace]) => (text: string) => {
    const [before, part, after] = cut(text, at, length);
    return before + replace(part) + after;
  });
}

/** Splits the text around `count` tokens. Half of the cuts in an amplified text are near its ends, where the seed is. */
function cut(text: string, at: number, count: number): [before: string, part: string, after: string] {
  const isNearEnd = text.length > 2000 && at % 2 === 0;
  let start = (isNearEnd ? text.length - 200 + (at % 401) : at) % (text.length + 1);
  for (const first = start - 40; start > first && /^\w\w/.test(text.slice(start - 1, start + 1));) start--;
  const part =
    count === Infinity ? text.slice(start) : tokensOf(text.slice(start, start + 400), count).join("");
  return [text.slice(0, start), part, text.slice(start + part.length)];
}

function tokensOf(text: string, limit = Infinity): string[] {
  return (text.match(/\w+|[^]/g) ?? []).slice(0, limit);
}

function latin1(input: string | Buffer): string {
  return Buffer.from(input).toString("latin1");
}
