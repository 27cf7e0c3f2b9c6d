/** Provides the ingress tests with echo servers that act as pods, and with clients that send requests through nginx. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import * as http from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import * as https from "node:https";
import type { AddressInfo, Server } from "node:net";
import { text } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import { WebSocket, WebSocketServer } from "ws";
import { until } from "#lib/testing/until.test-support.ts";
import { commandLineOf } from "#lib/host/processes.ts";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import { workerCount } from "#ingress/node/proxy.ts";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { addresses } from "./stage.ts";
import type { Stage } from "./stage.ts";

export interface ReceivedRequest {
  pod: string;
  method: string;
  url: string;
  headers: http.IncomingHttpHeaders;
  bodyBytes: number;
  version: string;
  serverName?: unknown;
  clientName?: unknown;
}

export interface Pod {
  port: number;
  requests: ReceivedRequest[];
}

/**
 * Starts an echo server that runs until the test process exits. Query parameters control the response:
 * - `hang` never responds.
 * - `fail=500&times=2` fails the first two requests for that URL.
 * - `set=NAME:VALUE` adds a header, and `headerBytes=9` adds a header of that size.
 * - `bytes=9` returns a body of that size, with a Content-Length.
 */
export async function startPod(
  pod: string,
  { tls, isHttp2, ip = addresses.pod }: { tls?: https.ServerOptions; isHttp2?: boolean; ip?: string } = {},
): Promise<Pod> {
  const requests: ReceivedRequest[] = [];
  async function handleRequest(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { method = "", url = "", headers, httpVersion: version } = request;
    let bodyBytes = 0;
    request.on("data", (chunk: Buffer) => (bodyBytes += chunk.length)).on("error", () => undefined);
    await new Promise((resolve) => request.once("end", resolve));
    const socket = request.socket as TLSSocket;
    const names = tls && {
      serverName: socket.servername,
      clientName: socket.getPeerCertificate().subject?.CN,
    };
    requests.push({ pod, method, url, headers, bodyBytes, version, ...names });
    const query = new URLSearchParams(url.split("?")[1]);
    if (query.has("hang")) return;
    if (query.has("bytes")) return void response.end(Buffer.alloc(Number(query.get("bytes"))));
    const fails =
      query.has("fail") &&
      requests.filter((each) => each.url === url).length <= Number(query.get("times") ?? Infinity);
    for (const [name = "", value = ""] of query.getAll("set").map((each) => each.split(":")))
      response.appendHeader(name, value);
    if (query.has("headerBytes")) response.setHeader("x-long", "x".repeat(Number(query.get("headerBytes"))));
    response.writeHead(fails ? Number(query.get("fail")) : 200).end(JSON.stringify(requests.at(-1)));
  }
  const server = tls
    ? https.createServer(tls)
    : isHttp2
      ? createHttp2Server()
      : http.createServer({ maxHeaderSize: 1 << 20 });
  server.on("request", handleRequest);
  if (!isHttp2)
    new WebSocketServer({ server: server as http.Server }).on("connection", (socket) =>
      socket.on("message", (data: Buffer) => socket.send(`${pod}:${data.toString()}`)),
    );
  return { port: await listening(server, ip), requests };
}

/** Starts a TLS echo server that requests a client certificate and accepts any. Returns its port. */
export async function startTlsPod({ authority }: Stage, name: string, host: string): Promise<number> {
  const request = { commonName: name, hosts: [host], validDays: 1 };
  const { certificate: cert, key } = await issueCertificate(authority, { ...request, usages: ["server"] });
  return (await startPod(name, { tls: { cert, key, requestCert: true, rejectUnauthorized: false } })).port;
}

export async function listening(server: Server, ip = addresses.pod): Promise<number> {
  await once(
    server
      .on("connection", (socket) => socket.unref())
      .unref()
      .listen(0, ip),
    "listening",
  );
  return (server.address() as AddressInfo).port;
}

export interface ProxyResponse extends Partial<ReceivedRequest> {
  status: number;
  responseHeaders: http.IncomingHttpHeaders;
  /** The common name of the server's certificate. */
  certificate?: unknown;
}

export type Options = Omit<https.RequestOptions, "headers"> & {
  headers?: http.OutgoingHttpHeaders;
  body?: string | Buffer;
};

/** Sends a request to the proxy, regardless of the URL's host. Returns status 0 if the connection fails. */
export async function sendRequest(
  url: string,
  { body, headers, ...options }: Options = {},
): Promise<ProxyResponse> {
  const [, scheme = "http", host = "", path = ""] = /^(?:(https?):\/\/)?([^/]*)(.*)$/.exec(url) ?? [];
  const [servername = "", port] = (host || "any.test").split(":");
  const request = (scheme === "https" ? https : http).request({
    host: addresses.node,
    localAddress: addresses.client,
    port,
    path,
    servername,
    headers: { host: host || servername, ...headers },
    agent: false,
    rejectUnauthorized: false,
    ...options,
  });
  try {
    const [response] = (await once(request.on("error", () => undefined).end(body), "response")) as [
      http.IncomingMessage,
    ];
    const certificate =
      scheme === "https" ? (response.socket as TLSSocket).getPeerCertificate().subject?.CN : undefined;
    const reply = await text(response);
    return {
      ...(reply.startsWith("{") && JSON.parse(reply)),
      status: response.statusCode,
      responseHeaders: response.headers,
      certificate,
    };
  } catch {
    return { status: 0, responseHeaders: {} };
  }
}

/** Sends "hello" over a WebSocket and returns the reply. */
export async function echoOf(path: string): Promise<string> {
  const socket = new WebSocket(`ws://${addresses.node}${path}`);
  await once(socket, "open");
  socket.send("hello");
  const [reply] = await once(socket, "message");
  socket.close();
  return String(reply);
}

/** A pod name, a status code, or a subset of the response. */
export type Expectation = string | number | Partial<ProxyResponse>;
export type Case = [url: string, wanted: Expectation, options?: Options];

/**
 * Waits until all cases pass in one round, and the nginx workers of older configurations stop accepting connections.
 */
export async function expectResponses(...cases: Case[]): Promise<void> {
  const parts = cases.map(([, each]) =>
    typeof each === "string" ? { pod: each } : typeof each === "number" ? { status: each } : each,
  );
  const expected = cases.map(([url], index) => [url, parts[index]]);
  await eventually(expected, async () => {
    const seen = [];
    for (const [index, [url, , options]] of cases.entries())
      seen.push([url, pickFields(await sendRequest(url, options), parts[index])]);
    return seen;
  });
  await until(() => acceptingWorkers() <= workerCount, "the old workers to stop");
}

function acceptingWorkers(): number {
  const isWorker = (pid: number): boolean =>
    commandLineOf(pid)[0]?.trim() === "nginx: worker process" &&
    statSync(`/proc/${pid}`, { throwIfNoEntry: false })?.uid === proxyUid;
  return readdirSync("/proc").map(Number).filter(isWorker).length;
}

/** Retries until `read` returns the expected value. At the deadline it fails with the last difference or error. */
export async function eventually(expected: unknown, read: () => unknown): Promise<void> {
  await until(async () => {
    assert.deepEqual(await read(), expected);
    return true;
  }, "the expected value");
}

/** Counts responses by pod, or by status code if no pod responded. */
export async function countResponses(
  url: string,
  count: number,
  options?: Options,
): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  const agent = new http.Agent({ keepAlive: true });
  for (let index = 0; index < count; index++) {
    const { pod, status } = await sendRequest(url, { agent, ...options });
    counts[pod ?? status] = (counts[pod ?? status] ?? 0) + 1;
  }
  agent.destroy();
  return counts;
}

function pickFields(whole: unknown, shape: unknown): unknown {
  if (typeof shape !== "object" || shape === null || Array.isArray(shape)) return whole;
  return Object.fromEntries(
    Object.entries(shape).map(([key, each]) => [
      key,
      pickFields((whole as Record<string, unknown>)?.[key], each),
    ]),
  );
}
