/**
 * Tests the server with the gRPC library, and with Node's HTTP/2 client for requests that the library would not send.
 */
import assert from "node:assert/strict";
import { connect } from "node:http2";
import type { ClientHttp2Session } from "node:http2";
import { get } from "node:https";
import { connect as connectTcp } from "node:net";
import { after, before, describe, test } from "node:test";
import { gzipSync } from "node:zlib";
import * as grpc from "@grpc/grpc-js";
import { until } from "#lib/testing/until.test-support.ts";
import { issueTls } from "../tls.test-support.ts";
import type { Method } from "#lib/http2/grpc/call.ts";
import { frameMessage } from "#lib/http2/grpc/message-reader.ts";
import type { GrpcServer } from "./server.ts";
import { startGrpcServer } from "./server.ts";

const maxMessageBytes = 100_000;
const identity = (bytes: Buffer) => bytes;

describe("a gRPC server", () => {
  let server: GrpcServer;
  let client: grpc.Client;
  let session: ClientHttp2Session;
  let tls: { ca: string; cert: string; key: string };
  /** Counts the calls of "/x.X/Never" that have started and that have closed. */
  const never = { started: 0, closed: 0 };

  const methods = new Map<string, Method>([
    ["/x.X/Echo", { unary: async (request) => frameMessage(request) }],
    ["/x.X/Hang", { unary: () => new Promise(() => undefined) }],
    [
      "/x.X/Fail",
      {
        unary: async () => {
          throw new Error("100% of 1 äffchen\nfailed");
        },
      },
    ],
    [
      "/x.X/EchoAll",
      {
        streaming: (call) => ({
          async onMessage(message) {
            call.send(frameMessage(message));
            await call.sent();
          },
          onEnd: () => call.end(),
        }),
      },
    ],
    [
      "/x.X/Never",
      {
        streaming: () => {
          never.started++;
          return {
            onMessage: async () => undefined,
            onEnd: () => undefined,
            onClose: () => {
              never.closed++;
            },
          };
        },
      },
    ],
  ]);

  before(async () => {
    tls = await issueTls("localhost");
    server = await startGrpcServer({
      host: "127.0.0.1",
      port: 0,
      tls,
      methods,
      maxMessageBytes,
      pages: async (path) => (path === "/page" ? { status: 203, type: "text/x", body: "text" } : undefined),
      toStatus: (error) => ({ code: grpc.status.DATA_LOSS, details: (error as Error).message }),
    });
    const [ca, key, cert] = [tls.ca, tls.key, tls.cert].map((pem) => Buffer.from(pem));
    client = new grpc.Client(`127.0.0.1:${server.port}`, grpc.credentials.createSsl(ca, key, cert), {
      "grpc.ssl_target_name_override": "localhost",
    });
    session = connect(`https://127.0.0.1:${server.port}`, { ...tls, servername: "localhost" });
  });
  after(async () => {
    client.close();
    session.destroy();
    await server.close(0);
  });

  function call(method: string, request: Buffer, options: grpc.CallOptions = {}): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const path = `/x.X/${method}`;
      client.makeUnaryRequest(
        path,
        identity,
        identity,
        request,
        new grpc.Metadata(),
        options,
        (error, response) => (error === null ? resolve(response as Buffer) : reject(error)),
      );
    });
  }

  const hasStatus = (code: grpc.status, details: RegExp) => (error: grpc.ServiceError) => {
    assert.equal(error.code, code, error.message);
    assert.match(error.details, details);
    return true;
  };

  /** Sends a raw request. Returns the response's data, and its headers merged with its trailers. */
  function sendRaw(
    headers: Record<string, string>,
    ...data: Buffer[]
  ): Promise<{ headers: Record<string, unknown>; data: Buffer }> {
    return new Promise((resolve, reject) => {
      const stream = session.request({
        ":method": "POST",
        ":path": "/x.X/Echo",
        "content-type": "application/grpc",
        te: "trailers",
        ...headers,
      });
      const received: { headers: Record<string, unknown>; data: Buffer } = {
        headers: {},
        data: Buffer.alloc(0),
      };
      stream.on("response", (fields) => Object.assign(received.headers, fields));
      stream.on("trailers", (fields) => Object.assign(received.headers, fields));
      stream.on("data", (chunk: Buffer) => (received.data = Buffer.concat([received.data, chunk])));
      stream.on("error", reject);
      stream.on("close", () => resolve(received));
      for (const each of data) stream.write(each);
      stream.end();
    });
  }

  test("concurrent messages of all sizes are echoed unchanged", async () => {
    const sizes = [0, 1, 1024, 16_384, 65_536, maxMessageBytes];
    const responses = await Promise.all(
      Array.from({ length: 200 }, (_, index) =>
        call("Echo", Buffer.alloc(sizes[index % sizes.length] as number, index)),
      ),
    );
    for (const [index, response] of responses.entries())
      assert.ok(response.equals(Buffer.alloc(sizes[index % sizes.length] as number, index)));
  });

  test("a stream can carry more data than the flow control window", async () => {
    const stream = client.makeBidiStreamRequest("/x.X/EchoAll", identity, identity);
    let receivedBytes = 0;
    stream.on("data", (message: Buffer) => (receivedBytes += message.length));
    const ended = new Promise<grpc.StatusObject>((resolve) => {
      stream.on("status", resolve);
    });
    for (let index = 0; index < 200; index++) stream.write(Buffer.alloc(maxMessageBytes));
    stream.end();
    assert.equal((await ended).code, grpc.status.OK);
    assert.equal(receivedBytes, 200 * maxMessageBytes);
  });

  test("errors keep their code and message", async () => {
    await assert.rejects(
      call("Fail", Buffer.alloc(0)),
      hasStatus(grpc.status.DATA_LOSS, /^100% of 1 äffchen\nfailed$/),
    );
    await assert.rejects(
      call("None", Buffer.alloc(0)),
      hasStatus(grpc.status.UNIMPLEMENTED, /unknown method None for service x\.X/),
    );
    const large = call("Echo", Buffer.alloc(maxMessageBytes + 1));
    await assert.rejects(
      large,
      hasStatus(grpc.status.RESOURCE_EXHAUSTED, /larger than max \(100001 vs\. 100000\)/),
    );
  });

  test("a call fails at its deadline, and a canceled call is released", async () => {
    const late = call("Hang", Buffer.alloc(0), { deadline: Date.now() + 50 });
    await assert.rejects(late, (error: grpc.ServiceError) => error.code === grpc.status.DEADLINE_EXCEEDED);
    // This client does not enforce the deadline, so the status comes from the server.
    const timedOut = await sendRaw(
      { ":path": "/x.X/Hang", "grpc-timeout": "20m" },
      frameMessage(Buffer.alloc(0)),
    );
    assert.equal(timedOut.headers["grpc-status"], String(grpc.status.DEADLINE_EXCEEDED));
    const stream = client.makeBidiStreamRequest("/x.X/Never", identity, identity);
    stream.on("error", () => undefined);
    await until(() => never.started === 1, "the call");
    stream.cancel();
    await until(() => never.closed === 1, "the call to close");
  });

  test("compressed messages are decompressed, subject to the same size limit", async () => {
    const compress = (message: Buffer) => {
      const bytes = frameMessage(gzipSync(message));
      bytes[0] = 1;
      return bytes;
    };
    const compressed = await sendRaw({ "grpc-encoding": "gzip" }, compress(Buffer.from("hello")));
    assert.deepEqual(compressed.data, frameMessage(Buffer.from("hello")));
    const bomb = await sendRaw({ "grpc-encoding": "gzip" }, compress(Buffer.alloc(maxMessageBytes + 1)));
    assert.equal(bomb.headers["grpc-status"], String(grpc.status.RESOURCE_EXHAUSTED));
    const unknown = await sendRaw({ "grpc-encoding": "snappy" }, compress(Buffer.alloc(1)));
    assert.equal(unknown.headers["grpc-status"], String(grpc.status.UNIMPLEMENTED));
    assert.equal(unknown.headers["grpc-accept-encoding"], "gzip");
  });

  test("invalid gRPC requests get an error status", async () => {
    const status = async (headers: Record<string, string>, ...data: Buffer[]) => {
      const { headers: response } = await sendRaw(headers, ...data);
      return response["grpc-status"] ?? response[":status"];
    };
    const internal = String(grpc.status.INTERNAL);
    assert.equal(await status({ "content-type": "text/plain" }), 415);
    assert.equal(await status({ ":method": "PUT" }), 405);
    assert.equal(await status({ ":path": "/" }), String(grpc.status.UNIMPLEMENTED));
    assert.equal(await status({}), internal);
    assert.equal(await status({}, Buffer.from([0, 0, 0, 0, 9, 1])), internal);
    assert.equal(await status({}, frameMessage(Buffer.alloc(1)), frameMessage(Buffer.alloc(1))), internal);
    assert.equal(await status({ "grpc-timeout": "soon" }, frameMessage(Buffer.alloc(1))), internal);
  });

  test("pages are served over HTTP/2 and HTTP/1.1", async () => {
    const page = await sendRaw({ ":method": "GET", ":path": "/page" });
    assert.deepEqual([page.headers[":status"], page.headers["content-type"]], [203, "text/x"]);
    assert.equal(page.data.toString(), "text");
    const requestHttp1 = (method: string, path: string): Promise<string> =>
      new Promise((resolve, reject) => {
        const options = { ...tls, port: server.port, servername: "localhost", method, path };
        get(options, (response) => {
          let body = "";
          response.on("data", (chunk: Buffer) => (body += chunk.toString()));
          response.on("end", () => resolve(`${response.statusCode} ${body.trim()}`));
        }).on("error", reject);
      });
    assert.equal(await requestHttp1("GET", "/page"), "203 text");
    assert.equal(await requestHttp1("GET", "/"), "404 404 page not found");
    assert.equal(await requestHttp1("DELETE", "/page"), "405 Method Not Allowed");
  });

  test("a client is rejected if its certificate is missing or from another CA", async () => {
    const foreign = await issueTls("localhost");
    for (const credentials of [{ cert: foreign.cert, key: foreign.key }, {}]) {
      const rejectedSession = connect(`https://127.0.0.1:${server.port}`, {
        ca: tls.ca,
        servername: "localhost",
        ...credentials,
      });
      rejectedSession.on("error", () => undefined);
      const stream = rejectedSession.request({ ":method": "POST", ":path": "/x.X/Echo" });
      let hasResponded = false;
      stream.on("response", () => (hasResponded = true));
      stream.on("error", () => undefined);
      await new Promise((resolve) => stream.on("close", resolve));
      assert.equal(hasResponded, false);
    }
  });

  test("close stops waiting for hanging calls and unfinished handshakes after the grace period", async () => {
    const { port } = server;
    const silent = connectTcp(port, "127.0.0.1");
    silent.on("error", () => undefined);
    await new Promise((resolve) => silent.once("connect", resolve));
    const hanging = call("Hang", Buffer.alloc(0));
    hanging.catch(() => undefined);
    await call("Echo", Buffer.alloc(0));
    await server.close(100);
    await assert.rejects(hanging);
  });
});
