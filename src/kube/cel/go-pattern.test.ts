import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { compilePattern, goPattern, patternProblem } from "./go-pattern.ts";

const assertMatches = (pattern: string, matching: string[], nonMatching: string[]) => {
  for (const text of matching) assert.ok(goPattern(pattern).test(text), `${pattern} ${text}`);
  for (const text of nonMatching) assert.ok(!goPattern(pattern).test(text), `${pattern} ${text}`);
};

test("flags apply to the end of their group, across alternatives", () => {
  assertMatches("^(?i)yes$", ["YES", "yes"], ["no"]);
  assertMatches("^(?:(?i)a|b)c$", ["Ac", "Bc"], ["AC"]);
  assertMatches("(?s)a.b", ["a\nb"], ["ab"]);
  assertMatches("(?m)^b$", ["a\nb\nc"], ["ab"]);
});

test("supports named classes, and literal hyphens that cannot form a range", () => {
  assertMatches("^[[:alpha:]_]+[[:digit:]]$", ["ab_1"], ["1", "é1"]);
  assertMatches("^[\\w-.]+$", ["a-b.c"], ["a/b"]);
  assertMatches("^[]a]+$", ["]a"], ["b"]);
  assertMatches("^\\pL\\p{Greek}$", ["éω"], ["ee"]);
  assertMatches("^[^\\s]$", ["a", "😀"], [" ", "ab"]);
});

test("supports Go's syntax for literals, anchors and named groups", () => {
  assertMatches("\\Aa\\.b\\z", ["a.b"], ["a.b\n", "xa.b"]);
  assertMatches("^\\Qa.b\\E+$", ["a.bb"], ["axb"]);
  assertMatches("^(?P<first>a){2}\\-\\_{x}$", ["aa-_{x}"], ["a-_{x}"]);
  assertMatches("^a{200}$", ["a".repeat(200)], ["a".repeat(199), "a".repeat(201)]);
  assertMatches("^\\x{1F600}\\x41$", ["😀A"], ["A"]);
});

test("rejects syntax that Go does not support", () => {
  for (const pattern of ["(?=a)", "(?<!a)b", "(a)\\1", "[a", "(", "[[:nope:]]", "a\\"])
    assert.throws(() => goPattern(pattern), SyntaxError, pattern);
  assert.throws(() => goPattern("x[a"), { message: "missing closing ]: `[a`" });
});

test("a stored pattern that exceeds Go's repeat limit still works", () => {
  assert.equal(patternProblem("^.{2,2048}$"), "invalid repeat count: `{2,2048}`");
  assertMatches("^.{2,2048}$", ["a".repeat(2048)], ["a", "a".repeat(2049)]);
  assert.throws(() => goPattern("((a{999}){999}){999}"), SyntaxError);
});

test("nested repetitions do not cause catastrophic backtracking", () => {
  assertMatches("^([a-z0-9]+-?)*$", ["a".repeat(10_000)], [`${"a".repeat(10_000)}!`]);
});

test("finds the same first match as JavaScript for patterns that mean the same in both", async () => {
  const { pattern } = fc.letrec<{ pattern: string; repeated: string }>((tie) => ({
    // Go and JavaScript differ when a repeated group can match the empty string.
    repeated: fc
      .tuple(tie("pattern"), fc.constantFrom("*", "+", "?", "*?", "+?", "{2}", "{0,2}", "{2,}", "{1,3}?"))
      .map(([inner, times]) => `([ab](${inner}))${times}`),
    pattern: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("a", "b", ".", "[^a]", "\\b", "^", "$", "😀", ""),
      tie("repeated"),
      fc.tuple(tie("pattern"), fc.constantFrom("", "|"), tie("pattern")).map((parts) => parts.join("")),
    ),
  }));
  const texts = fc.string({ unit: fc.constantFrom("a", "b", " ", "😀") });
  await fc.assert(
    fc.property(pattern, texts, (source, text) => {
      const first = new RegExp(source, "u").exec(text)?.[0];
      assert.deepEqual(
        [goPattern(source).findAll(text, 1)[0], goPattern(source).test(text)],
        [first, first !== undefined],
      );
    }),
    { numRuns: 2_000 },
  );
});

test("submatches are those of a backtracking engine", async () => {
  const { pattern } = fc.letrec<{ pattern: string; atom: string }>((tie) => ({
    // The engines differ on groups within a repetition, so only single characters are repeated.
    atom: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("a", "b", ".", "a*", "b+?", ".*", ".??", "[ab]{1,2}", "^", "$", "\\b"),
      fc.tuple(fc.constantFrom("(", "(?:"), tie("pattern")).map(([open, inner]) => `${open}${inner})`),
    ),
    pattern: fc
      .array(fc.array(tie("atom"), { maxLength: 3 }), { minLength: 1, maxLength: 2 })
      .map((choices) => choices.map((atoms) => atoms.join("")).join("|")),
  }));
  await fc.assert(
    fc.property(pattern, fc.stringMatching(/^[ab-]{0,6}$/), (source, text) => {
      const expected = new RegExp(source).exec(text);
      const actual = compilePattern(source, true).automaton.submatches(text);
      assert.equal(actual === undefined, expected === null);
      expected?.forEach((group, number) => assert.equal(actual?.[number], group));
    }),
    { numRuns: 2000 },
  );
});

test("a repeated group keeps its last match, and groups are numbered by their opening parenthesis", () => {
  const { automaton, groupNames } = compilePattern("(?:(?P<label>(a|b)+)\\.)+(c)", true);
  assert.deepEqual(groupNames, ["", "label", "", ""]);
  assert.deepEqual(automaton.submatches("-aa.ab.c"), ["aa.ab.c", "ab", "b", "c"]);
});
