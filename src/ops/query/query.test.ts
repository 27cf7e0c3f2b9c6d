import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { Store } from "#datastore/store/store.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { runQuery } from "./query.ts";

test("a query runs in a child process, which is killed on timeout", async (t) => {
  const directory = temporaryDirectory(t);
  const path = join(directory, "state.db");
  const store = new Store(path);
  store.batch(() => store.apply(1, 1, undefined));
  store.commit();
  store.close();
  const answer = await runQuery(path, { sql: "SELECT 1 AS one, 9007199254740993 AS id", rowsMax: 10 });
  assert.deepEqual(answer, {
    columns: ["one", "id"],
    rows: [[1, "9007199254740993"]],
    isCut: false,
    revision: 1,
  });
  await assert.rejects(runQuery(path, { sql: "SELECT", rowsMax: 10 }), /failed to run query: /);
  const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n";
  await assert.rejects(runQuery(path, { sql: endless, rowsMax: 10 }, 3_000), /longer than 3 s/);
});

test("a crash of the query process is not reported as a timeout", async (t) => {
  const previous = process.env["NODE_OPTIONS"] ?? "";
  t.after(() => (process.env["NODE_OPTIONS"] = previous));
  process.env["NODE_OPTIONS"] = "--import=data:text/javascript,process.exit(7)";
  await assert.rejects(runQuery("unused", { sql: "SELECT 1", rowsMax: 1 }), /exit status 7/);
});
