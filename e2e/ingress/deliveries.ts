/**
 * Sends generated requests and responses through the proxy, and checks that each arrives once and unchanged, apart from
 * what the route's filter names. `../ingress.test.ts` runs these cases.
 */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { once } from "node:events";
import * as http from "node:http";
import * as http2 from "node:http2";
import { connect } from "node:net";
import { join } from "node:path";
import type { Readable, Writable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { must } from "../harness/harness.ts";
import { expectResponses, listening, sendRequest, startPod } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import { backend, filter, gateway, https, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, service } from "./stage.ts";
import type { Stage } from "./stage.ts";

interface Message {
  headers: Record<string, string>;
  /** Undefined if there is no body. */
  body: { bytes: number; hasLength: boolean } | undefined;
}
type Request = Message & { method: string; rest: string; isHttp2: boolean };
/** The backend closes the connection instead of responding if the status is 0. */
type Response = Message & { status: number; hasInterim: boolean };

const text = (...parts: string[]) => fc.string({ unit: fc.constantFrom(...parts), maxLength: 5 });
const names = text(..."ab-_.!#$%&'*+^`|~".split("")).map((each) => `x${each}z`);
const values = text(...'a,;="é\t '.split("")).map((each) => `<${each}>`);
const bodies = fc.option(
  fc.record({ bytes: fc.constantFrom(1, 10, 20_000, 300_000), hasLength: fc.boolean() }),
  { nil: undefined },
);
const requests: fc.Arbitrary<Request> = fc.record({
  method: fc.constantFrom("GET", "POST", "POST", "PUT", "PATCH", "DELETE", "REPORT"),
  rest: fc
    .tuple(
      text("/", "//", "a", "a.b", "%61", "%7e", "%2F", "%2f", "%20", "%25", ";a=b", "+", "@", "%C3%A9"),
      fc.constantFrom("", "?", "?a", "?a=%2F&a=/../+&&", "??"),
    )
    .map(([path, query]) => `/a${path}${query}`),
  headers: fc.dictionary(names, values, { maxKeys: 3, noNullPrototype: true }),
  body: bodies,
  isHttp2: fc.boolean(),
});
const responses: fc.Arbitrary<Response> = fc.record({
  status: fc.constantFrom(200, 200, 201, 302, 404, 500, 0),
  headers: fc.dictionary(
    fc.oneof(
      names,
      fc.constantFrom("x-accel-redirect", "x-accel-buffering", "x-pad", "content-type", "location"),
    ),
    values.map((each) => `/${each}`),
    { maxKeys: 3, noNullPrototype: true },
  ),
  body: bodies,
  hasInterim: fc.boolean(),
});

const forwarded = { forwarded: "for=gateway" };
const prefixed = { path: { type: "ReplacePrefixMatch", replacePrefixMatch: "/new" } };
const marked = filter("ResponseHeaderModifier", { remove: ["x-internal"] });
/** The rules of the route, by their prefix. */
const rules: Record<string, object> = {
  "/plain": {},
  "/set": {
    filters: [
      filter("RequestHeaderModifier", { set: [{ name: "Forwarded", value: forwarded.forwarded }] }),
      marked,
    ],
  },
  "/rewrite": { filters: [filter("URLRewrite", prefixed)] },
  "/mirror": { filters: [filter("RequestMirror", { backendRef: backend("mirror") })] },
  "/retry": { retry: { codes: [502, 503, 504], attempts: 3 } },
};

export const deliveryScenarios: Scenarios = {
  async "every request and response arrives once, and unchanged apart from what a filter names"(stage) {
    const [app, mirror] = [await startRecorder(), await startRecorder()];
    await serve(stage, "app", app, ...service("mirror", [mirror.port]));
    using client = new Client();
    for (const mayHaveInterim of [false, true]) {
      if (mayHaveInterim) await sendRequest("/plain", { headers: { "x-id": app.expect(hinted) } });
      const exchanges = fc.tuple(fc.constantFrom(...Object.keys(rules)), requests, responses);
      for (const [prefix, generated, { hasInterim, ...planned }] of await fc.sample(exchanges, {
        numRuns: 150,
      })) {
        const request = { ...generated, body: generated.method === "GET" ? undefined : generated.body };
        // HTTP lets a proxy repeat the other methods after a broken connection.
        const status = planned.status || (/^(POST|PATCH)$/.test(request.method) ? 0 : 200);
        const response = { ...planned, status, hasInterim: hasInterim && mayHaveInterim };
        const id = app.expect(response);
        const context = JSON.stringify({ prefix, request, response });
        const received = await client.send(id, prefix, request);
        if (status === 0) assert.equal(received.status, 502, context);
        else
          assert.deepEqual(
            received,
            { status, headers: response.headers, body: digestOf(response) },
            context,
          );
        const sent = {
          method: request.method,
          url: (prefix === "/rewrite" ? "/new" : prefix) + request.rest,
          headers: { ...request.headers, ...(prefix === "/set" && forwarded) },
          body: digestOf(request),
        };
        assert.deepEqual(app.received.get(id), [sent], context);
        if (prefix === "/mirror")
          assert.deepEqual(await until(() => mirror.received.get(id), "the mirror"), [sent], context);
      }
    }
    for (const { rest } of await fc.sample(requests, { numRuns: 30 })) {
      const { responseHeaders } = await sendRequest(`a.test/redirect${rest}`);
      assert.equal(responseHeaders.location, `http://a.test/new${rest}`);
    }
    const socket = connect(80, addresses.node);
    socket.write("GET /plain HTTP/1.0\r\nHost: a.test\r\nTransfer-Encoding\xa0: chunked\r\n\r\n", "latin1");
    assert.match(String(await buffer(socket)), /^HTTP\/1.1 400/);
  },

  async "a backend's first interim response loses no request"(stage, pods) {
    const get = { method: "GET", rest: "/", headers: {}, body: undefined };
    const cases: [string, Request][] = [
      ["/plain", { ...get, isHttp2: true }],
      ["/set", { ...get, isHttp2: false }],
      ["/retry", { ...get, isHttp2: true }],
      ["/mirror", { ...get, isHttp2: true }],
      ["/auth", { ...get, isHttp2: true }],
      ["/plain", { ...get, method: "POST", isHttp2: false }],
    ];
    for (const [index, [prefix, request]] of cases.entries()) {
      const app = await startRecorder();
      const guarded = ingress("auth", [`a.test/auth*=hinting-${index}`], {
        "auth-url": "http://v3.default.svc/",
      });
      await serve(stage, `hinting-${index}`, app, guarded, ...service("mirror", [pods.v2.port]));
      using client = new Client();
      const id = app.expect(hinted);
      assert.deepEqual(await client.send(id, prefix, request), {
        status: 200,
        headers: {},
        body: digestOf(hinted),
      });
      assert.equal(app.received.get(id)?.length, request.method === "GET" ? 2 : 1);
    }
  },

  async "a body without a length is buffered unless the route says otherwise, and never fills the disk"(
    stage,
  ) {
    const pod = await startPod("uploads");
    const unbuffered = { "proxy-request-buffering": "off" };
    const streaming = route("r", [rule("/route", "uploads")]);
    streaming.metadata.annotations = { "nginx.ingress.kubernetes.io/proxy-request-buffering": "off" };
    await stage.apply(
      ...service("uploads", [pod.port]),
      ingress("buffered", ["/buffered=uploads"]),
      ingress("limited", ["/limited=uploads"], { "proxy-body-size": "1k" }),
      ingress("streamed", ["/streamed=uploads"], unbuffered),
      gateway("gw"),
      streaming,
    );
    await expectResponses(["/buffered", 200], ["/limited", 200], ["/streamed", 200], ["/route", 200]);
    const upload = async (path: string, bytes: number): Promise<unknown> => {
      const request = http.request({ host: addresses.node, path, method: "POST", agent: false });
      const responded = once(
        request.on("error", () => undefined),
        "response",
      );
      request.write(Buffer.alloc(bytes));
      if (bytes < 1 << 20) request.end();
      const [response] = (await responded) as [http.IncomingMessage];
      request.destroy();
      return response.statusCode === 200
        ? pod.requests.at(-1)?.headers["content-length"]
        : response.statusCode;
    };
    assert.equal(await upload("/buffered", 500_000), "500000");
    assert.equal(await upload("/limited", 500_000), 413);
    assert.equal(await upload("/streamed", 500_000), undefined);
    assert.equal(await upload("/route", 500_000), undefined);

    const directory = join(stage.dir, "run/client_body");
    await must("mount", ["-t", "tmpfs", "-o", "size=16m,mode=777", "tmpfs", directory]);
    try {
      assert.equal(await upload("/buffered", 15 << 20), 507);
      assert.equal(await upload("/buffered", 500_000), "500000");
    } finally {
      await must("umount", ["--lazy", directory]);
    }
  },
};

const hinted: Response = { status: 200, headers: {}, body: { bytes: 10, hasLength: true }, hasInterim: true };

async function serve(stage: Stage, name: string, app: Recorder, ...more: Parameters<Stage["apply"]>) {
  await stage.apply(
    ...service(name, [app.port]),
    ...more,
    await stage.tlsSecret("tls", "a.test"),
    gateway("gw", { http: {}, https: https(undefined, "tls") }),
    route("r", [
      ...Object.entries(rules).map(([prefix, spec]) => rule(prefix, name, spec)),
      rule("/redirect", undefined, { filters: [filter("RequestRedirect", prefixed)] }),
    ]),
  );
  const ready = { responseHeaders: { port: String(app.port) } };
  await expectResponses(["/retry", ready], ["https://a.test/mirror", ready]);
}

type Recorder = Awaited<ReturnType<typeof startRecorder>>;

/** Starts a backend that, like a WSGI application, takes a body without a Content-Length for an empty one. */
async function startRecorder() {
  const planned: Response[] = [];
  const received = new Map<string, object[]>();
  async function respond(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { method, url, headers } = request;
    const body = (await buffer(request)).subarray(0, Number(headers["content-length"] ?? 0));
    const id = String(headers["x-id"]);
    received
      .getOrInsert(id, [])
      .push({ method, url, headers: ownHeaders(headers), body: hash("sha1", body) });
    const plan = planned[Number(id)];
    if (!plan) return void response.writeHead(200, { port }).end();
    if (plan.status === 0) return void request.socket.destroy();
    if (plan.hasInterim) response.writeEarlyHints({ link: "</a.css>; rel=preload" });
    if (plan.hasInterim) response.writeProcessing();
    await writeBody(response.writeHead(plan.status, headersOf(plan)), plan);
  }
  const port = await listening(http.createServer((request, response) => void respond(request, response)));
  return { port, received, expect: (response: Response): string => String(planned.push(response) - 1) };
}

/** Sends all requests over one connection for each protocol. */
class Client implements Disposable {
  readonly #agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
  readonly #session = http2.connect(`https://${addresses.node}`, {
    servername: "a.test",
    rejectUnauthorized: false,
  });

  async send(id: string, prefix: string, request: Request) {
    const { method, rest, isHttp2, body } = request;
    const [path, headers] = [prefix + rest, { ...headersOf(request), "x-id": id }];
    const framing = body?.hasLength === false && { "transfer-encoding": "chunked" };
    const stream = isHttp2
      ? this.#session.request(
          { ...headers, ":method": method, ":path": path, ":authority": "a.test" },
          { endStream: !body },
        )
      : http.request({
          host: addresses.node,
          agent: this.#agent,
          method,
          path,
          headers: { ...headers, ...framing },
        });
    const [[head]] = await Promise.all([once(stream, "response"), writeBody(stream, request)]);
    const [status, fields, content] = (
      isHttp2 ? [head[":status"], head, stream] : [head.statusCode, head.headers, head]
    ) as [number, http.IncomingHttpHeaders, Readable];
    return { status, headers: ownHeaders(fields), body: hash("sha1", await buffer(content)) };
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
    this.#session.destroy();
  }
}

function bodyOf({ body }: Message): Buffer {
  return Buffer.alloc(body?.bytes ?? 0, "0\r\n\r\nHTTP/1.1 103 \xff", "latin1");
}

function digestOf(message: Message): string {
  return hash("sha1", bodyOf(message));
}

function headersOf({ headers, body }: Message): http.OutgoingHttpHeaders {
  return { ...headers, ...(body?.hasLength && { "content-length": body.bytes }) };
}

/** nginx adds a length on its own if the whole body arrives together with the headers, so the body has two parts. */
async function writeBody(stream: Writable, message: Message): Promise<void> {
  const body = bodyOf(message);
  if (body.length === 0) return void stream.end();
  await new Promise((resolve) => stream.write(body.subarray(0, 1), resolve));
  await setImmediate();
  stream.end(body.subarray(1));
}

/** Omits the headers of the connection, and those that the manual lists as the proxy's. */
function ownHeaders(headers: http.IncomingHttpHeaders): Record<string, unknown> {
  const others =
    /^(:.*|host|connection|keep-alive|content-length|transfer-encoding|date|server|x-(id|real-ip|scheme|forwarded-.*))$/;
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !others.test(name)));
}
