import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { appendFile, mkdtemp, rename, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { createFifo, createEscapeFixture } from "#lib/host/escape-fixture.test-support.ts";
import { readLog } from "./logs.ts";
import type { LogRequest } from "./logs.ts";

let dir: string;
let path: string;

before(async () => {
  dir = await mkdtemp(join(tmpdir(), "logs-"));
  path = join(dir, "0.log");
});

after(() => rm(dir, { recursive: true }));

const line = (second: number, text: string, flag = "F") =>
  `2026-01-01T00:00:0${second}.000000000Z stdout ${flag} ${text}\n`;

function request(overrides: Partial<LogRequest> = {}): LogRequest {
  return {
    path,
    follow: false,
    tailLines: undefined,
    limitBytes: undefined,
    timestamps: false,
    sinceMs: undefined,
    running: () => false,
    signal: new AbortController().signal,
    ...overrides,
  };
}

async function read(overrides: Partial<LogRequest> = {}): Promise<string> {
  let text = "";
  for await (const chunk of readLog(request(overrides))) text += chunk.toString();
  return text;
}

test("tail returns no more lines than requested while the container writes", async () => {
  await writeFile(path, line(1, "one") + line(2, "two"));
  const running = () => (appendFileSync(path, line(3, "three")), true);
  assert.equal(await read({ tailLines: 1, running }), "two\n");
});

test("joins partial lines, and applies tail, since, timestamps and the byte limit", async () => {
  await writeFile(path, line(1, "one") + line(2, "tw", "P") + line(2, "o") + line(3, "three"));
  assert.equal(await read(), "one\ntwo\nthree\n");
  assert.equal(await read({ tailLines: 1 }), "three\n");
  assert.equal(await read({ tailLines: 0 }), "");
  assert.equal(await read({ tailLines: 99 }), "one\ntwo\nthree\n");
  assert.equal(await read({ sinceMs: Date.parse("2026-01-01T00:00:03Z") }), "three\n");
  assert.equal(await read({ tailLines: 1, timestamps: true }), "2026-01-01T00:00:03.000000000Z three\n");
  assert.equal(await read({ limitBytes: 5 }), "one\nt");
});

test("follows new lines across a rotation, and stops when the container exits", async () => {
  await writeFile(path, line(1, "one"));
  let running = true;
  const seen: string[] = [];
  for await (const chunk of readLog(request({ follow: true, running: () => running }))) {
    seen.push(chunk.toString());
    if (seen.length === 1) await appendFile(path, line(2, "two"));
    if (seen.length === 2) {
      await rename(path, join(dir, "old.log"));
      await writeFile(path, line(3, "three"));
    }
    if (seen.length === 3) {
      await appendFile(path, line(4, "four"));
      running = false;
    }
  }
  assert.deepEqual(seen, ["one\n", "two\n", "three\n", "four\n"]);
});

test("preserves all bytes, even if the runtime split a character", async () => {
  await writeFile(path, line(1, "\xff\0\xa0\r") + line(2, "\xc3", "P") + line(2, "\xa4"), "latin1");
  assert.equal(Buffer.concat(await Array.fromAsync(readLog(request()))).toString("hex"), "ff00a00d0ac3a40a");
});

test("each line has one fixed-width timestamp", async () => {
  await writeFile(
    path,
    `2026-01-01T00:00:01.5Z stdout P a\n${line(2, "b")}2026-01-01T01:00:03+01:00 stderr F \n`,
  );
  assert.equal(
    await read({ timestamps: true }),
    "2026-01-01T00:00:01.500000000Z ab\n2026-01-01T01:00:03.000000000+01:00 \n",
  );
});

test("serves the last line of a log that was rotated right after it", async (t) => {
  const log = join((await createEscapeFixture(t)).inside, "0.log");
  await writeFile(`${log}.20260101-000000`, line(1, "older"));
  await writeFile(`${log}.20260101-000010`, line(2, "one") + line(3, "last"));
  assert.equal(await read({ path: log }), "one\nlast\n");
  await writeFile(log, "");
  assert.equal(await read({ path: log, tailLines: 1, follow: true }), "last\n");
});

test("a slow follower misses no rotated data and survives a truncation", async (t) => {
  const log = join((await createEscapeFixture(t)).inside, "0.log");
  await writeFile(log, line(1, "one"));
  let seen = "";
  for await (const chunk of readLog(
    request({ path: log, follow: true, running: () => !seen.endsWith("5\n") }),
  )) {
    seen += chunk.toString();
    if (seen.endsWith("four\n")) await writeFile(log, line(5, "5"));
    if (seen !== "one\n") continue;
    await appendFile(log, line(2, "two"));
    await rename(log, `${log}.20260101-000000`);
    await writeFile(`${log}.20260101-000010`, line(3, "three"));
    await writeFile(log, line(4, "four"));
  }
  assert.equal(seen, "one\ntwo\nthree\nfour\n5\n");
});

test("does not read a link or FIFO that replaces a log", async (t) => {
  const { inside, outside } = await createEscapeFixture(t);
  await symlink(join(outside, "precious"), join(inside, "0.log"));
  createFifo(join(inside, "1.log"));
  await symlink(outside, join(inside, "main"));
  for (const name of ["0.log", "1.log", "main/precious"])
    await assert.rejects(read({ path: join(inside, name) }), /not a regular file|not a directory/);
});
