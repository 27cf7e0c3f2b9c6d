/** Tests failures that a real S3 server cannot be made to produce. e2e/ops/backups.test.ts uses a real server. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { localDestination } from "../policy.ts";
import type { Bucket } from "../policy.ts";
import { resolveDestination } from "../settings.ts";
import { BucketStorage, partBytes } from "./bucket-storage.ts";
import { connectionError } from "./errors.ts";

test("a listing follows pagination and retries a transient error", async (t) => {
  const page = (key: string, more = "") =>
    `<ListBucketResult>${more}<Contents><Key>p/${key}</Key><Size>1</Size></Contents></ListBucketResult>`;
  const more = "<IsTruncated>true</IsTruncated><NextContinuationToken>a+&amp;&#x3d;</NextContinuationToken>";
  const { storage, requests } = await startFakeS3(t, [
    [200, page("a", more)],
    [503, ""],
    [200, page("b")],
  ]);
  assert.deepEqual(
    (await storage.list()).map(({ file }) => file),
    ["a", "b"],
  );
  assert.match(requests[2] ?? "", /continuation-token=a%2B%26%3D$/);
});

test("a download retries a transient error", async (t) => {
  const { storage } = await startFakeS3(t, [
    [503, ""],
    [200, "content"],
  ]);
  assert.equal(Buffer.concat(await Array.fromAsync(storage.read("f"))).toString(), "content");
});

test("a connection that timed out at one of its addresses is transient, also behind a proxy", () => {
  const failed = (...codes: string[]) =>
    new AggregateError(codes.map((code) => Object.assign(new Error(`connect ${code}`), { code })));
  const isTransient = (cause: Error) => connectionError(bucketAt("http://127.0.0.1"), cause).isTransient;
  assert.ok(isTransient(failed("ENETUNREACH", "ETIMEDOUT")));
  assert.ok(isTransient(new Error("failed to connect through proxy", { cause: failed("ETIMEDOUT") })));
  assert.ok(!isTransient(failed("ENETUNREACH", "ECONNREFUSED")));
});

test("an upload fails and is aborted if its completion returns an error with status 200", async (t) => {
  const failed = [200, "<Error><Code>InternalError</Code></Error>"] as const;
  const { storage, requests } = await startFakeS3(t, [
    [200, "<UploadId>u</UploadId>"],
    [200, ""],
    [200, ""],
    failed,
    failed,
    [204, ""],
  ]);
  await assert.rejects(
    storage.write("f", (write) => write(new Uint8Array(partBytes + 1))),
    /InternalError/,
  );
  assert.equal(requests.at(-1), "DELETE /b/p/f?uploadId=u");
});

test("HTML pages, redirects and timeouts are errors that contain no credentials", async (t) => {
  const { storage } = await startFakeS3(t, [
    [200, "<html>"],
    [307, ""],
    [403, "<Error><Message>not\nAKIA1</Message></Error>"],
  ]);
  for (const message of [/did not return a valid S3 response$/, /HTTP 307/, /: not \*\*\* /])
    await assert.rejects(storage.list(), message);
  await assert.rejects((await startFakeS3(t, [], 10)).storage.list(), /no response for/);
});

function bucketAt(s3Endpoint: string): Bucket {
  const credentials = { AWS_ACCESS_KEY_ID: "AKIA1", AWS_SECRET_ACCESS_KEY: "hush" };
  return resolveDestination({ to: "s3://b/p", s3Endpoint }, localDestination, credentials) as Bucket;
}

/** Starts a server that sends the given responses in order, and then stops responding. */
async function startFakeS3(t: TestContext, replies: (readonly [number, string])[], idleTimeoutMs = 60_000) {
  const requests: string[] = [];
  const server = createServer((request, response) => {
    const reply = replies[requests.push(`${request.method} ${request.url}`) - 1];
    request.resume().on("end", () => reply && response.writeHead(reply[0]).end(reply[1]));
  });
  t.after(() => server.close().closeAllConnections());
  const port = await listenOnFreePort(server);
  const bucket = bucketAt(`http://127.0.0.1:${port}`);
  return {
    requests,
    storage: new BucketStorage(bucket, t.signal, { idleTimeoutMs, retryDelaysMs: [0] }),
  };
}
