/**
 * Corrupts the files of a store at random, closed or open, and then uses all of it. Every operation must give the same
 * result as on an intact store, or report corruption. `DAMAGE_SEEDS=20000` tries more.
 */

import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import type { Operation } from "#lib/backend/backend.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { SeededRandom } from "#sim/seeded-random.ts";
import type { Command } from "./command.ts";
import { asCorruption } from "./corruption.ts";
import { chooseDamage, inflictDamage } from "./file-damage.test-support.ts";
import { supportedFormats } from "./format.ts";
import { SnapshotReader } from "./snapshot.ts";
import { Store } from "./store.ts";

const root = temporaryDirectory();

const keys = Array.from({ length: 300 }, (_, at) => `/registry/kind${at % 3}/object-${at}`);
const all = { key: "\0", end: "\0" };
const transact = (timeMs: number, ...success: Operation[]): Command => ({
  type: "transact",
  timeMs,
  transaction: { compare: [], success, failure: [] },
});

/** The template has the first `storedCommands`. The rest change every key, revoke the leases and compact. */
const commands: Command[] = ["1", "2"].map((id) => ({ type: "leaseGrant", timeMs: 0, id, ttlSeconds: 60 }));
commands.push({ type: "note", timeMs: 0, name: "format", value: String(supportedFormats.max) });
const workload = new SeededRandom(1, "commands");
for (let at = 0; at < 700; at++) {
  const key = keys[at] ?? keys[workload.integer(workload.pick([10, 300])!)]!;
  const value = Buffer.alloc(workload.pick([20, 20, 400])!, String(at));
  const put = { type: "put", key, value, lease: workload.pick(["0", "0", "0", "1", "2"])! } as const;
  commands.push(transact(at * 100, at >= 300 && workload.chance(0.2) ? { type: "delete", key } : put));
  if (at === 450) commands.push({ type: "compact", timeMs: 0, revision: 400 });
}
const storedCommands = commands.length;
commands.push({ type: "leaseRevoke", timeMs: 0, id: "1" });
for (const [at, key] of keys.entries())
  commands.push(
    transact(
      0,
      at % 5 ? { type: "put", key, value: Buffer.alloc(300, at), previous: true } : { type: "delete", key },
    ),
  );
commands.push({ type: "leaseRevoke", timeMs: 0, id: "2" }, { type: "compact", timeMs: 0, revision: 800 });

function open(directory: string): Store {
  const store = new Store(join(directory, "state.db"));
  return store;
}

function applyUpTo(store: Store, index: number): unknown[] {
  const results = store.batch(() =>
    commands
      .slice(store.position.index, index)
      .map((command) => store.apply(store.position.index + 1, 1, command)),
  );
  while (store.compactionPending) store.compactStep(100);
  store.commit();
  return results;
}

/** Leaves the files as `kill -9` would: the last commits are only in the WAL. */
function createTemplate(): string {
  const [building, template] = [mkdtempSync(join(root, "building")), join(root, "template")];
  const store = open(building);
  applyUpTo(store, storedCommands - 20);
  store.close();
  const reopened = open(building);
  for (const index of [storedCommands - 10, storedCommands]) applyUpTo(reopened, index);
  cpSync(building, template, { recursive: true });
  reopened.close();
  return template;
}

const template = createTemplate();

function snapshotOf(store: Store): unknown[] {
  const reader = new SnapshotReader(store);
  try {
    const chunks = [reader.chunk(0, 20_000)];
    for (let next; (next = chunks.at(-1)!.next) !== undefined;) chunks.push(reader.chunk(next, 20_000));
    return chunks.map(({ bytes }) => Buffer.from(bytes).toString("base64"));
  } finally {
    reader.close();
  }
}

/** Corruption fails one read, and the others continue. */
const reads: Record<string, (store: Store) => unknown> = {
  ...Object.fromEntries(keys.map((key) => [`get ${key}`, (store: Store) => store.read({ key })])),
  "get a missing key": (store) => store.read({ key: "/registry/kind1/none" }),
  list: (store) => store.read(all),
  "list a page": (store) => store.read({ key: "/registry/kind1/", end: "/registry/kind10", limit: 7 }),
  "list keys": (store) => store.read({ ...all, keysOnly: true }),
  count: (store) =>
    store.read({ key: "/registry/kind0/object-2", end: "/registry/kind2/object-2", countOnly: true }),
  "list the past": (store) => store.read({ ...all, revision: 410 }),
  "count the past": (store) => store.read({ ...all, revision: 500, limit: 1 }),
  watch: (store) => store.events({ key: "/registry/kind1/", end: "/registry/kind10" }, 420, 1000),
  "watch another range": (store) =>
    store.events({ key: "/registry/kind2/", end: "/registry/kind20" }, 400, 1000),
  "watch a key": (store) => store.events({ key: keys[3]! }, 400, 1000),
  leases: (store) => store.reading(() => [...store.leases.granted].map(([id]) => store.leases.keys(id))),
  metadata: (store) => [store.allMeta(), store.stateChecksumAt(store.position.index)],
  snapshot: snapshotOf,
};

/** Yields the name and result of each operation. A failed read has no result. Any other failure ends the sequence. */
function* exercise(directory: string, whenOpen: () => void): Generator<[string, string | undefined]> {
  const describe = (result: unknown) =>
    JSON.stringify(result, (_, value: unknown) => (value instanceof Uint8Array ? value.toBase64() : value));
  let store = open(directory);
  try {
    store.releaseCaches();
    whenOpen();
    // A WAL that has lost commits is replayed from the Raft log.
    if (store.position.index < storedCommands) applyUpTo(store, storedCommands);
    for (const [name, read] of Object.entries(reads))
      yield [name, unlessCorrupt(() => describe(read(store)))];
    yield ["writes", describe(applyUpTo(store, commands.length))];
    store.close();
    store = open(directory);
    applyUpTo(store, commands.length);
    yield ["list after a restart", describe(store.read(all))];
    yield [
      "scrub",
      [...store.scrub({ rows: 100, bytes: 1e9 })].some(({ errors }) => errors.length > 0) ? undefined : "",
    ];
  } finally {
    store.close();
  }
}

function unlessCorrupt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (asCorruption(error) === undefined) throw error;
    return undefined;
  }
}

function withCopy<T>(work: (directory: string) => T): T {
  const directory = mkdtempSync(join(root, "copy"));
  cpSync(template, directory, { recursive: true });
  try {
    return work(directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

const expected = withCopy((directory) => new Map(exercise(directory, () => undefined)));

/** Returns whether corruption was reported. Throws on a wrong result. */
function isDetected(damage: (directory: string) => void, whileOpen: boolean): boolean {
  return withCopy((directory) => {
    if (!whileOpen) damage(directory);
    let correct = 0;
    unlessCorrupt(() => {
      for (const [name, result] of exercise(directory, () => whileOpen && damage(directory))) {
        assert.ok(result === undefined || result === expected.get(name), `wrong result of "${name}"`);
        if (result !== undefined) correct++;
      }
    });
    return correct < expected.size;
  });
}

test("an intact store reports no corruption", () => {
  assert.ok(expected.values().every((result) => result !== undefined));
});

test("a column of a deleted key that changes its type is reported", () => {
  for (const column of ["version", "create_revision"]) {
    const retype = (directory: string): void => {
      using database = new DatabaseSync(join(directory, "state.db"));
      database.exec(`UPDATE history SET ${column} = '' WHERE version = 0`);
    };
    assert.ok(isDetected(retype, true), column);
  }
});

test("no corruption of any file leads to a wrong result", (t) => {
  const seeds = Number(process.env["DAMAGE_SEEDS"] ?? 150);
  let detected = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const whileOpen = seed % 2 === 0;
    const damage = chooseDamage(template, new SeededRandom(seed, "damage"));
    // Truncating a mapped file kills the process with SIGBUS. Its next start is the same as after `kill -9`.
    if (whileOpen && damage.kind === "truncate" && damage.file.endsWith("-shm")) continue;
    try {
      if (isDetected((directory) => inflictDamage(directory, damage), whileOpen)) detected++;
    } catch (cause) {
      throw new Error(`seed ${seed}, ${whileOpen ? "open" : "closed"}: ${JSON.stringify(damage)}`, { cause });
    }
  }
  t.diagnostic(`${detected} of ${seeds} were reported, and the rest were harmless`);
  assert.ok(detected > seeds / 3);
});

/** Well-formed changes, which SQLite cannot notice and random damage rarely produces. */
const edits = [
  "DELETE FROM current WHERE key = (SELECT max(key) FROM current)",
  "DELETE FROM newer WHERE id = (SELECT max(n.id) FROM newer n JOIN history h ON h.id = n.id)",
  "DELETE FROM gone WHERE id = (SELECT max(id) FROM gone)",
  "DELETE FROM history WHERE revision = 600",
  "UPDATE history SET key = '/registry/kind0/object-0' WHERE revision > 600 AND key LIKE '%kind1%'",
  "UPDATE history SET previous = previous - 1 WHERE revision > 600",
  "UPDATE history SET lease = '0' WHERE lease = '1'",
  "UPDATE history SET version = version + 1 WHERE revision > 600",
  "UPDATE history SET create_revision = create_revision + 1 WHERE revision > 600",
  "DELETE FROM meta WHERE name = 'lease/2'",
  "UPDATE value_files SET used_bytes = 0",
];
const editsOfClosedStore = [
  "DELETE FROM meta WHERE name = 'position'",
  `UPDATE meta SET value = replace(value, '"term":1', '"term":0') WHERE name = 'position'`,
  "DELETE FROM value_files",
  "ALTER TABLE newer RENAME TO newes",
  "PRAGMA user_version = 65",
];

for (const sql of [...edits, ...editsOfClosedStore]) {
  test(`detects ${sql}`, () => {
    const edit = (directory: string) => {
      using database = new DatabaseSync(join(directory, "state.db"));
      database.exec(sql);
    };
    assert.ok(isDetected(edit, false));
    if (edits.includes(sql)) isDetected(edit, true);
  });
}

test("a store that a release without digests has changed is not corrupt", () => {
  withCopy((directory) => {
    {
      using database = new DatabaseSync(join(directory, "state.db"));
      const { value } = database.prepare("SELECT value FROM meta WHERE name = 'position'").get()!;
      const position = JSON.parse(String(value)) as { index: number };
      position.index++;
      database.prepare("UPDATE meta SET value = ? WHERE name = 'position'").run(JSON.stringify(position));
      database.exec("INSERT INTO meta VALUES ('note', 'new')");
    }
    const store = open(directory);
    assert.deepEqual([store.position.index, store.getMeta("note")], [storedCommands + 1, "new"]);
    store.close();
  });
});
