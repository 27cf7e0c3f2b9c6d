import assert from "node:assert/strict";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { test } from "node:test";
import { writeBackup } from "#datastore/replica/backup/backup-file.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { fileInput, writeBackupFile, verifyBackupInput } from "./backup-file.ts";

test("if two backups write to one file, the first does not publish the second's partial file", async (t) => {
  const directory = temporaryDirectory(t);
  const file = join(directory, "cluster");
  const position = { timeMs: 0, revision: 1, compactRevision: 0, index: 1, term: 1 };
  const header = { ...position, trivet: "0.3.0", clusterId: "c", confirmed: true, members: [] };
  const take = (node: string, chunks: Readable) =>
    writeBackupFile(file, writeBackup({ ...header, node }, {}, chunks), () => undefined);
  const slow = new PassThrough();
  const [first, second] = [take("first", Readable.from([])), take("second", slow)];
  await assert.rejects(first, /another "trivet backup" has taken over/);
  slow.end();
  await second;
  assert.equal((await verifyBackupInput(fileInput(file))).header.node, "second");
});

test("a missing directory is named in the error", async () => {
  await assert.rejects(
    writeBackupFile("/nonexistent/a.backup", ReadableStream.from([]), () => {}),
    { message: "directory /nonexistent does not exist" },
  );
});
