import assert from "node:assert/strict";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { findNewestInIndex } from "./conda.ts";
import { fetchTool } from "./fetch.ts";
import { startMirror } from "./mirror.test-support.ts";
import { condaOrigin, officialOrigin, tools } from "./origins.ts";
import type { Tool } from "./origins.ts";

async function start(context: TestContext, tool: Tool) {
  const mirror = await startMirror(context);
  const directory = temporaryDirectory(context);
  const lines: string[] = [];
  async function fetchAndRead(environment = mirror.environment): Promise<string> {
    await fetchTool(tool, join(directory, tool), { environment, report: (line) => lines.push(line) });
    assert.equal(statSync(join(directory, tool)).mode & 0o777, 0o755);
    return readFileSync(join(directory, tool), "utf8");
  }
  return { mirror, directory, lines, fetched: fetchAndRead };
}

for (const tool of tools) {
  test(`${tool}: falls back to conda-forge if the official release is unavailable`, async (context) => {
    const { mirror, fetched: fetchAndRead } = await start(context, tool);
    await mirror.offerConda(tool, "by the plain index", false);
    assert.equal(await fetchAndRead(), "by the plain index");
    await mirror.offerConda(tool, "from conda");
    assert.equal(await fetchAndRead(), "from conda");
    await mirror.offerOfficial(tool, "official");
    assert.equal(await fetchAndRead(), "official");
  });

  test(`${tool}: a download with a wrong checksum is never installed`, async (context) => {
    const { mirror, fetched: fetchAndRead, directory, lines } = await start(context, tool);
    mirror.files.set(await mirror.offerOfficial(tool, "official"), "changed");
    mirror.files.set(await mirror.offerConda(tool, "from conda"), "changed");
    await assert.rejects(fetchAndRead(), /does not match its SHA-256.*\.conda does not match its SHA-256/);
    assert.deepEqual(readdirSync(directory), []);
    await mirror.offerConda(tool, "from conda");
    assert.equal(await fetchAndRead(), "from conda");
    assert.match(lines.at(-2) ?? "", /does not match/);
  });
}

test("a login page is not accepted as a checksum, and a disabled mirror is not contacted", async (context) => {
  const { mirror, fetched: fetchAndRead } = await start(context, "kubectl");
  mirror.files.set(`${await mirror.offerOfficial("kubectl", "official")}.sha256`, "<html>");
  await assert.rejects(
    fetchAndRead({ ...mirror.environment, TRIVET_CONDA_MIRROR: "off" }),
    /is not a checksum\)/,
  );
  assert.equal(mirror.requests.length, 1);
});

test("the public addresses are the documented ones", () => {
  assert.match(
    officialOrigin("kubectl", {}, "x64")!.checksumUrl,
    /^https:\/\/dl\.k8s\.io\/release\/v1\.\d+\.\d+\/bin\/linux\/amd64\/kubectl\.sha256$/,
  );
  assert.match(
    officialOrigin("helm", {}, "arm64")!.checksumUrl,
    /^https:\/\/get\.helm\.sh\/helm-v[\d.]+-linux-arm64\.tar\.gz\.sha256sum$/,
  );
  assert.match(condaOrigin("helm", {}, "arm64")!.directoryUrl, /^https:.*\/conda-forge\/linux-aarch64$/);
});

test("the newest package is found regardless of chunk boundaries in the index", async () => {
  const files = ["a-1.9.0-h_0", "a-1.10.0-h_10", "a-1.10.0-h_2", "a-2.0rc1-h_0", "a-b-3-h_0", "b-a-3-h_0"];
  const records = files.map((file) => [
    `${file}.conda`,
    { version: file.split("-").at(-2), build_number: Number(file.split("_")[1]), extra: {}, sha256: "0" },
  ]);
  const index = JSON.stringify({ "packages.conda": Object.fromEntries(records) }, undefined, 1);
  const bytes = Array.from(index, (character) => Buffer.from(character));
  assert.equal((await findNewestInIndex(Readable.from(bytes), "a"))?.file, "a-1.10.0-h_10.conda");
});
