import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { download, downloadText } from "./download.ts";
import type { GetOptions } from "./http-get.ts";
import { startMirror } from "./tools/mirror.test-support.ts";

async function start(context: TestContext) {
  const directory = temporaryDirectory(context);
  const mirror = await startMirror(context);
  const file = join(directory, "file");
  const request = { url: `${mirror.url}/file`, file, sha256: hash("sha256", "whole"), environment: {} };
  return { mirror, directory, request };
}

test("concurrent downloads succeed and remove stale partial files, and a valid file is not downloaded again", async (context) => {
  const { mirror, directory, request } = await start(context);
  mirror.files.set(request.url, (_, response) => response.writeHead(302, { location: "moved" }).end());
  mirror.files.set(`${mirror.url}/moved`, "whole");
  writeFileSync(join(directory, ".trivet-part-99999999-a"), "wh");
  await Promise.all([download(request), download(request)]);
  mirror.files.clear();
  await download(request);
  assert.equal(readFileSync(request.file, "utf8"), "whole");
  assert.deepEqual(readdirSync(directory), ["file"]);
});

test("a download is retried twice if its connection is lost", async (context) => {
  const { mirror, request } = await start(context);
  let losses = 3;
  mirror.files.set(request.url, (_, response) => (losses-- > 0 ? response.destroy() : response.end("whole")));
  await assert.rejects(download(request), /the connection was reset/);
  assert.equal(losses, 0);
  losses = 2;
  await download(request);
  assert.equal(readFileSync(request.file, "utf8"), "whole");
});

const failures: [RegExp, RequestListener, GetOptions?][] = [
  [/does not match its SHA-256/, (_, response) => response.end("wh")],
  [/the connection was reset/, (_, response) => response.write("wh", () => response.destroy())],
  [/the server returned 503/, (_, response) => response.writeHead(503).end()],
  [/more than 10 redirects/, (_, response) => response.writeHead(302, { location: "file" }).end()],
  [/larger than 2 bytes/, (_, response) => response.end("whole"), { sizeBytesMax: 2 }],
  [/no response for 0.01 s/, () => undefined, { responseTimeoutMs: 10 }],
  [
    /no response for 0.02 s/,
    (_, response) => response.write("wh"),
    { idleTimeoutMs: 20, responseTimeoutMs: 60_000 },
  ],
  [/interrupted/, () => undefined, { signal: AbortSignal.abort(new Error("interrupted")) }],
];
for (const [message, handler, options] of failures)
  test(`${message.source}: the old file is kept, and the error contains no password`, async (context) => {
    const { mirror, directory, request } = await start(context);
    mirror.files.set(request.url, handler);
    writeFileSync(request.file, "old");
    const failed = download({ ...request, ...options, url: request.url.replace("//", "//me:password@") });
    await assert.rejects(failed, message);
    await assert.rejects(failed, (error: Error) => !error.message.includes("password"));
    assert.equal(readFileSync(request.file, "utf8"), "old");
    assert.deepEqual(readdirSync(directory), ["file"]);
  });

test("a proxy is used, except for loopback", async (context) => {
  const [site, proxy] = [await startMirror(context), await startMirror(context)];
  const url = "http://site.test/file";
  site.files.set(`${site.url}/file`, "direct");
  proxy.files.set(url, "by proxy");
  proxy.server.on("connect", (_, socket) => socket.end("HTTP/1.1 407 Log In\r\n\r\n"));
  const environment = { http_proxy: proxy.url, HTTPS_PROXY: proxy.url };
  assert.equal(await downloadText(url, { environment }), "by proxy");
  assert.equal(await downloadText(`${site.url}/file`, { environment }), "direct");
  await assert.rejects(downloadText(url.replace("http", "https"), { environment }), /407 Log In/);
});
