/**
 * Reads test data: the recordings of Kubernetes in the repository, and other projects' files outside it.
 * testdata/README.md describes both. Also compares output with golden files.
 */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { needs } from "./needs.test-support.ts";

const repository = join(import.meta.dirname, "../../..");
/** The recordings are one version behind. The tests that replay them list what has changed since. */
const recordings = join(repository, "testdata", "kubernetes-1.36");
const extension = ".txtar.gz";
const archives = new Map<string, Map<string, string>>();

/** Returns the text of one recording, such as "facts/version.json". */
export function readRecording(name: string): string {
  return readArchive(archiveOf(name)).get(name) ?? assert.fail(`recording ${name} does not exist`);
}

/** Returns the sorted names that start with the prefix. Throws if there are none, so that no loop passes by being empty. */
export function listRecordings(prefix: string): string[] {
  const names = readdirSync(recordings, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(extension))
    .map((file) => file.slice(0, -extension.length))
    .filter((archive) => archive.startsWith(prefix) || prefix.startsWith(`${archive}/`))
    .flatMap((archive) => [...readArchive(archive).keys()])
    .filter((name) => name.startsWith(prefix));
  assert.ok(names.length > 0, `no recording's name starts with ${prefix}`);
  return names.sort();
}

/** Adds or replaces recordings by name. An empty text removes the recording. */
export function writeRecordings(texts: ReadonlyMap<string, string>): void {
  for (const [archive, changes] of Map.groupBy(texts, ([name]) => archiveOf(name))) {
    const files = readArchive(archive);
    for (const [name, text] of changes) {
      if (text === "") files.delete(name);
      else files.set(name, text.endsWith("\n") ? text : `${text}\n`);
    }
    const sections = [...files.keys()].sort().map((name) => `-- ${name} --\n${files.get(name)}`);
    const path = join(recordings, archive + extension);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, gzipSync(sections.join(""), { level: 9 }));
  }
}

const externalRoot = process.env["TRIVET_EXTERNAL_TESTDATA"];

/** The `skip` option for tests that call `externalTestdata`. */
export const skipUnlessExternalTestdata = !externalRoot && needs.externalTestdata;

/** Returns the path of a folder of other projects' test files. Throws if the folder is missing or empty. */
export function externalTestdata(folder: string): string {
  assert.ok(externalRoot, needs.externalTestdata);
  const path = resolve(repository, externalRoot, folder);
  assert.ok(
    existsSync(path) && readdirSync(path).length > 0,
    `TRIVET_EXTERNAL_TESTDATA is set, but ${path} is missing or empty`,
  );
  return path;
}

/** Each API area has its own archive, so that a test decompresses only what it reads. */
function archiveOf(name: string): string {
  return name.split("/", name.startsWith("api/") ? 2 : 1).join("/");
}

function readArchive(archive: string): Map<string, string> {
  let files = archives.get(archive);
  if (files !== undefined) return files;
  files = new Map();
  const path = join(recordings, archive + extension);
  const text = existsSync(path) ? gunzipSync(readFileSync(path)).toString() : "";
  const parts = text.split(/^-- (.+) --\n/m);
  for (let index = 1; index < parts.length; index += 2) files.set(parts[index]!, parts[index + 1]!);
  archives.set(archive, files);
  return files;
}

/** Compares `actual` with the file. With `UPDATE_GOLDEN=1`, rewrites the file instead. */
export function assertGolden(path: string, actual: string): void {
  if (process.env["UPDATE_GOLDEN"] === "1") writeFileSync(path, actual);
  else assert.equal(actual, readFileSync(path, "utf8"));
}
