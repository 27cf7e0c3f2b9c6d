import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import type { Entry } from "./entry.ts";
import { OrderedEntries } from "./ordered-entries.ts";

const entry = (key: number, revision: number): Entry =>
  ({ key: String(key).padStart(5, "0"), revision }) as Entry;

test("entries match a sorted map after any sequence of puts and deletes", async () => {
  const change = fc.record({ key: fc.nat(3000), isPut: fc.boolean() });
  await fc.assert(
    fc.property(fc.nat(2000), fc.array(change, { maxLength: 600 }), (before, changes) => {
      const ordered = new OrderedEntries();
      const expected = new Map<string, Entry>();
      for (let key = 0; key < before; key++) expected.set(entry(key, 0).key, entry(key, 0));
      ordered.replace(expected.values());
      for (const [revision, { key, isPut }] of changes.entries()) {
        const each = entry(key, revision + 1);
        if (isPut) {
          ordered.put(each);
          expected.set(each.key, each);
        } else {
          ordered.delete(each.key);
          expected.delete(each.key);
        }
      }
      const sorted = [...expected.values()].sort((left, right) => (left.key < right.key ? -1 : 1));
      assert.deepEqual(ordered.all(), sorted);
      const part = sorted.filter(({ key }) => key >= "00500" && key < "01700");
      assert.deepEqual(ordered.between("00500", "01700"), part);
    }),
    { numRuns: 60 },
  );
});

test("a returned snapshot is not affected by later changes", () => {
  const ordered = new OrderedEntries();
  ordered.put(entry(1, 1));
  const before = ordered.all();
  ordered.put(entry(1, 2));
  ordered.put(entry(0, 3));
  assert.deepEqual(before, [entry(1, 1)]);
});
