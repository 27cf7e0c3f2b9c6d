import { test } from "node:test";
import assert from "node:assert/strict";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { parseExactJson } from "#lib/base/exact-json.ts";
import { validYaml, invalidYaml } from "./cases.test-support.ts";
import { parseYaml } from "./read.ts";
import { toYaml } from "./write.ts";

const read = (text: string) => parseYaml(Buffer.from(text));

test("parses documents to the same values as upstream", () => {
  for (const [text, v] of validYaml) assert.deepEqual(read(text).value, { v }, text);
});

test("reports upstream's error messages and line numbers", () => {
  for (const [text, message] of invalidYaml)
    assert.throws(() => read(text), { name: "YamlError", message }, text);
});

test("parses compact and indented JSON", async () => {
  const value = fc.dictionary(fc.stringMatching(/^[a-z]{1,8}$/), fc.jsonValue());
  await fc.assert(
    fc.property(value, (object) => {
      const expected = parseExactJson(JSON.stringify(object));
      assert.deepEqual(read(JSON.stringify(object)), { value: expected, duplicates: [] });
    }),
  );
  const sample = { a: [1, 2.5, "x: y", null, true], "<<": "z", b: { "1": "yes", c: "2026-01-01" } };
  for (const text of [JSON.stringify(sample), JSON.stringify(sample, undefined, 1)])
    assert.deepEqual(read(text).value, sample);
});

test("reports duplicate keys in JSON", () => {
  const [message] = read('{"a":1,"b":{"c":1,"c":1}}').duplicates;
  assert.match(message ?? "", /key "c" already set in map/);
});

test("detects UTF-16 by its byte order mark, and rejects Latin-1 instead of corrupting it", () => {
  const bytes = Buffer.from("\ufeffv: é😀\r\n", "utf16le");
  assert.deepEqual(parseYaml(bytes).value, { v: "é😀" });
  assert.deepEqual(parseYaml(bytes.swap16()).value, { v: "é😀" });
  assert.throws(() => parseYaml(Buffer.from("v: café noir", "latin1")), /invalid trailing UTF-8 octet/);
});

test("a small body cannot expand to a huge or deeply nested value", () => {
  const levels = Array.from({ length: 40 }, (_, at) => `- &a${at + 1} [*a${at}, *a${at}]`);
  assert.throws(() => read(["- &a0 []", ...levels].join("\n")), /excessive aliasing/);
  for (const use of ["*a,", "{*a : 1},"])
    assert.throws(() => read(`[&a ${"x".repeat(100_000)}, ${use.repeat(100)}]`), /excessive aliasing/);
  for (const opening of ["[", "- ", "? ", "{a: "])
    assert.throws(() => read(opening.repeat(100_000)), /exceeded max depth/);
});

test("serialized values parse back unchanged", async () => {
  const unit = fc.constantFrom(
    ...Array.from("01xXe_.-:#'\"\\ \t\n\r\u0085\u007f\u2028\ufeff😀"),
    "word ".repeat(9),
  );
  const text = fc.string({ unit, maxLength: 6 });
  await fc.assert(
    fc.property(text, text, (key, value) => {
      const object = { [key]: [value, { value }] };
      assert.deepEqual(read(toYaml(object)).value, object);
    }),
    { numRuns: 2000 },
  );
});
