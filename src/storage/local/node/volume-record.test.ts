import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatRecord, parseRecord } from "./volume-record.ts";
import type { VolumeRecord } from "./volume-record.ts";
import { VolumeRecords } from "./volume-records.ts";

const record: VolumeRecord = {
  state: "ready",
  owner: "shop/db",
  enforcement: "image",
  fsType: "ext4",
  sizeBytes: 100,
  grownBytes: 100,
  diskBytes: 116,
  createdMs: 0,
  overcommit: 1,
  isBlock: false,
  isSnapshot: false,
};

test("a record is read back unchanged, also during an expansion", () => {
  for (const each of [record, { ...record, grownBytes: 50 }])
    assert.deepEqual(parseRecord(formatRecord(each)), each);
});

test("a record with the size of the disk in sizeBytes is migrated", () => {
  const { diskBytes, ...rest } = record;
  const usable = { sizeBytes: 100, grownBytes: 50, diskBytes };
  const stored = { ...rest, enforcement: "replicated", drbdMinor: 0, sizeBytes: 116, grownBytes: 50, usable };
  assert.deepEqual(parseRecord(JSON.stringify(stored)), { ...record, drbdMinor: 0, grownBytes: 50 });
});

test("an expansion that left the usable size behind is respected", () => {
  const { diskBytes, ...rest } = record;
  const expanded = { ...rest, sizeBytes: 200, grownBytes: 200 };
  const usable = { sizeBytes: 100, grownBytes: 100, diskBytes };
  assert.deepEqual(parseRecord(JSON.stringify({ ...expanded, usable })), expanded);
});

test("a newer release's fields survive a rewrite", () => {
  assert.match(formatRecord(parseRecord(JSON.stringify({ ...record, future: 1 }))), /"future": 1/);
});

test("writing a record does not recreate the directory of a volume whose disk is missing", async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), "trivet-record-"));
  const volume = { ...record, id: "a", directory: join(root.path, "a") };
  await assert.rejects(new VolumeRecords(root.path).write(volume), { code: "ENOENT" });
});

test("an unfinished volume is stored as the previous release stores it", () => {
  const text = formatRecord({ ...record, state: "creating" });
  assert.match(text, /"state": "making"/);
  assert.equal(parseRecord(text).state, "creating");
});
