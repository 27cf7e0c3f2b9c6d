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

test("release 0.2.0 finds the length of the image in sizeBytes, and its expansions are respected", () => {
  const stored = JSON.parse(formatRecord(record)) as VolumeRecord;
  assert.deepEqual([stored.sizeBytes, stored.grownBytes], [116, 116]);
  const expanded = parseRecord(JSON.stringify({ ...stored, sizeBytes: 200, grownBytes: 200 }));
  assert.deepEqual([expanded.sizeBytes, expanded.diskBytes], [200, undefined]);
});

test("only a copy of a replicated volume is stored with an enforcement that release 0.2.0 does not know", () => {
  const text = formatRecord({ ...record, drbdMinor: 0 });
  assert.match(text, /"enforcement": "replicated"/);
  const { drbdMinor, ...local } = parseRecord(text);
  assert.deepEqual([drbdMinor, local], [0, record]);
  assert.match(formatRecord(local), /"enforcement": "image"/);
});

test("a newer release's fields survive a rewrite", () => {
  assert.match(formatRecord(parseRecord(JSON.stringify({ ...record, future: 1 }))), /"future": 1/);
});

test("writing a record does not recreate the directory of a volume whose disk is missing", async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), "trivet-record-"));
  const volume = { ...record, id: "a", directory: join(root.path, "a") };
  await assert.rejects(new VolumeRecords(root.path).write(volume), { code: "ENOENT" });
});
