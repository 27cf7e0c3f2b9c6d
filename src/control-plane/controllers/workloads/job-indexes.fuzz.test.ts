import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { fuzzOptions, fuzzParsers } from "#lib/testing/fuzz.test-support.ts";
import { IndexSet } from "./job-indexes.ts";

const limit = 2 ** 31;

fuzzParsers(1000, {
  "a Job's indexes": {
    seeds: ["0,1,3-5,7,10-2000000000"],
    maxBytes: 1 << 20,
    parse(text) {
      const indexes = IndexSet.parse(text, limit);
      assert.equal(IndexSet.parse(indexes.toString(), limit).size, indexes.size);
      assert.ok(!indexes.missing(limit, 3).some((each) => indexes.has(each)));
    },
  },
});

test("an IndexSet behaves as the set of its indexes", async () => {
  const all = Array.from({ length: 20 }, (_, index) => index);
  const ranges = fc.array(fc.tuple(fc.nat(25), fc.nat(25)), { maxLength: 4 });
  const property = fc.property(ranges, fc.array(fc.nat(19)), (listed, added) => {
    const indexes = IndexSet.parse(listed.map((each) => each.join("-")).join(), all.length).with(added);
    const isIn = (index: number) =>
      added.includes(index) || listed.some(([first, last]) => first <= index && index <= last);
    assert.deepEqual(
      all.filter((each) => indexes.has(each)),
      all.filter(isIn),
    );
    assert.equal(indexes.size, all.filter(isIn).length);
    assert.deepEqual(indexes.missing(all.length, 5), all.filter((each) => !isIn(each)).slice(0, 5));
  });
  await fc.assert(property, fuzzOptions(500));
});
