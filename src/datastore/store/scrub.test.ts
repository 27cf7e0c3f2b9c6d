/** Tests which kinds of corruption a scrub of the store detects. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { FatalError } from "#lib/base/errors.ts";
import { Store } from "./store.ts";
import { openDatabase } from "./tables.ts";

const value = Buffer.from("some value that will be damaged");

/** Creates 20 keys with 3 versions each, and deletes the last key. */
function createStore(): { store: Store; run: (sql: string) => void; reported: Error[] } {
  const database = openDatabase(":memory:");
  const store = new Store(":memory:", { database });
  store.batch(() => {
    for (let at = 0; at < 60; at++) {
      const put = { type: "put", key: `/k${at % 20}`, value } as const;
      const transaction = { compare: [], success: [put], failure: [] };
      store.apply(at + 1, 1, { type: "transact", timeMs: 0, transaction });
    }
    const gone = { type: "delete", key: "/k19" } as const;
    const transaction = { compare: [], success: [gone], failure: [] };
    store.apply(61, 1, { type: "transact", timeMs: 0, transaction });
  });
  store.commit();
  const reported: Error[] = [];
  store.onCorruption = (error) => reported.push(error);
  return { store, run: (sql) => database.exec(sql), reported };
}

function errorsOf(store: Store): FatalError[] {
  return [...store.scrub({ rows: 1000, bytes: 1 << 20 })].flatMap(({ errors }) => errors);
}

test("scrub steps are bounded and cover every row", () => {
  const { store } = createStore();
  const rowsPerStep = (rows: number, bytes: number) =>
    [...store.scrub({ rows, bytes })].map((step) => step.rows);
  assert.deepEqual(rowsPerStep(7, 1 << 20), [7, 7, 7, 7, 7, 7, 7, 7, 5, 0]);
  assert.equal(rowsPerStep(1000, value.length + 1)[0], 2);
  assert.equal(rowsPerStep(1000, 1)[0], 1, "at least one");
});

test("partly or fully compacted history is not reported as corrupt", () => {
  const { store } = createStore();
  store.batch(() => store.apply(62, 1, { type: "compact", timeMs: 0, revision: 62 }));
  while (store.compactionPending) {
    store.compactStep(3);
    assert.deepEqual(errorsOf(store), []);
  }
});

const corruptions: Record<string, string> = {
  "a corrupt value": "UPDATE history SET value = x'72' || substr(value, 2) WHERE id = 45",
  "a corrupt value in a past version": "UPDATE history SET value = x'' WHERE id = 25",
  "a key that points to the wrong row": "UPDATE current SET id = 1 WHERE key = '/k3'",
  "a missing link to the latest row": "DELETE FROM newer WHERE id = 4",
  "a key that is missing from the current table": "DELETE FROM current WHERE key = '/k3'",
  "a key that exists though it was deleted": "INSERT INTO current VALUES ('/k19', 61)",
  "a deleted key that is missing from the gone table": "DELETE FROM gone",
  "a missing link to the previous version": "UPDATE history SET previous = NULL WHERE id = 45",
  "a link to a version of another key": "UPDATE history SET previous = 24 WHERE id = 45",
  "a lost past version": "DELETE FROM history WHERE id = 25",
  "a key that has lost all its rows":
    "DELETE FROM history WHERE key = '/k3'; DELETE FROM current WHERE key = '/k3'",
};

for (const [description, sql] of Object.entries(corruptions)) {
  test(`detects ${description} without calling onCorruption`, () => {
    const { store, run, reported } = createStore();
    run(sql);
    const [error] = errorsOf(store);
    assert.match(error?.message ?? "", /the datastore is corrupt/);
    assert.equal(error?.kind, "corrupt");
    assert.deepEqual(reported, []);
  });
}
