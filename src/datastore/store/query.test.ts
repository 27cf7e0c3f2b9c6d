import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { after, test } from "node:test";
import { queryState } from "./query.ts";
import type { StateQueryResult, StateQuery } from "#lib/base/state-query.ts";
import { Store } from "./store.ts";

const directory = mkdtempSync(join(tmpdir(), "trivet-query-"));
const path = join(directory, "state.db");
const startMs = Date.parse("2026-01-01T00:00:00Z");
const store = new Store(path);
after(() => {
  store.close();
  rmSync(directory, { recursive: true });
});

/** Each write is one minute after the previous write. An undefined object deletes the key. */
let index = 0;
function write(key: string, object: unknown, aheadMs = 0): number {
  index++;
  const value = Buffer.from(typeof object === "string" ? object : JSON.stringify(object ?? ""));
  const operation =
    object === undefined ? { type: "delete" as const, key } : { type: "put" as const, key, value };
  store.batch(() =>
    store.apply(index, 1, {
      type: "transact",
      timeMs: startMs + index * 60_000 + aheadMs,
      transaction: { compare: [], success: [operation], failure: [] },
    }),
  );
  store.commit();
  return store.revision;
}

const web = (replicas: number) => ({
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: { namespace: "default", name: "web" },
  spec: { replicas },
});
const key = "/registry/deployments/default/web";
const first = write(key, web(1));
write("/registry/trivet/serviceips/10.43.0.1", "not JSON");
write("/trivet/join-tokens/1", { secretHash: "x", kind: "Token" });
const third = write(key, web(3));
write(key, undefined);

const query = (sql: string, more: Partial<StateQuery> = {}): StateQueryResult =>
  queryState(path, { sql, rowsMax: 100, ...more });

test("queries the objects now, at a revision or at a time", () => {
  const replicas = "SELECT name, object ->> '$.spec.replicas' AS replicas FROM objects WHERE kind = ?";
  const parameters = ["Deployment"];
  assert.deepEqual(query(replicas, { parameters }).rows, []);
  const then = query(replicas, { parameters, at: { revision: third } });
  assert.deepEqual(then, {
    columns: ["name", "replicas"],
    rows: [["web", 3]],
    isCut: false,
    revision: third,
  });
  assert.deepEqual(query(replicas, { parameters, at: { timeMs: startMs + 90_000 } }).rows, [["web", 1]]);
  assert.throws(
    () => query(replicas, { parameters, at: { revision: 999 } }),
    /outside the retained history, which covers .* to \d/,
  );
  assert.throws(() => query(replicas, { parameters, at: { timeMs: 0 } }), /since 2026-01-01T00:01:00/);
});

test("queries large objects in value files", () => {
  const text = "x".repeat(5000);
  write("/registry/configmaps/default/large", {
    kind: "ConfigMap",
    metadata: { name: "large" },
    data: { text },
  });
  const { rows } = query("SELECT object ->> '$.data.text' FROM objects WHERE name = 'large'");
  assert.deepEqual(rows, [[text]]);
  const inDatabase = query("SELECT max(length(value)) FROM main.history").rows[0]?.[0];
  assert.ok(Number(inDatabase) < text.length, "the value is stored outside the database");
  write("/registry/configmaps/default/large", undefined);
});

test("the versions view includes deletions and excludes values that are not objects", () => {
  const { rows } = query(
    "SELECT revision, time, object IS NULL FROM versions WHERE key = ? ORDER BY revision",
    {
      parameters: [key],
    },
  );
  assert.deepEqual(rows, [
    [first, "2026-01-01T00:01:00Z", 0],
    [third, "2026-01-01T00:04:00Z", 0],
    [third + 1, "2026-01-01T00:05:00Z", 1],
  ]);
  assert.ok(
    !query("SELECT DISTINCT key FROM versions")
      .rows.flat()
      .some((each) => /serviceips/.test(String(each))),
  );
});

test("rejects writes and invalid SQL, and limits the number of rows", () => {
  for (const sql of [
    "DELETE FROM history",
    "SELEC 1",
    "SELECT * FROM nowhere",
    "ATTACH '/tmp/x.db' AS x",
    "",
  ])
    assert.throws(() => query(sql), { name: "StatusError", reason: "BadRequest" }, sql);
  const { rows, isCut } = query("SELECT key FROM versions", { rowsMax: 2 });
  assert.deepEqual([rows.length, isCut], [2, true]);
});

test("a time from a clock that was ahead is neither shown nor used", () => {
  write(key, web(4), Date.now());
  const revision = write(key, web(5));
  assert.deepEqual(query(`SELECT time FROM versions WHERE revision = ${revision}`).rows, [[null]]);
  assert.throws(() => query("SELECT 1", { at: { timeMs: Date.now() } }), /a clock was wrong/);
});

test("a query fails instead of returning a corrupt object", () => {
  const revision = write(key, web(6));
  using database = new DatabaseSync(path);
  database
    .prepare("UPDATE history SET value = ? WHERE revision = ?")
    .run(Buffer.from(JSON.stringify(web(7))), revision);
  assert.throws(() => query("SELECT object FROM objects"), /deployments\/default\/web is corrupt/);
});
