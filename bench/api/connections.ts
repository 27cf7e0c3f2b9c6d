/** The benchmarks' API client: a pool of HTTP/2 connections that are used round-robin. */
import http2 from "node:http2";
import type { Credentials } from "../../scripts/kubeconfig.ts";

export interface Request {
  path: string;
  method?: string;
  body?: string;
  type?: string;
  accept?: string;
}

export class Connections {
  readonly #sessions: http2.ClientHttp2Session[];
  readonly #connect: () => http2.ClientHttp2Session;
  #next = 0;

  /** `windowBytes` is the flow-control window: how much of a response the server may send before the client reads. */
  constructor(credentials: Credentials, count = 4, windowBytes = 4 << 20) {
    const { url, ...tls } = credentials;
    this.#connect = () => {
      const session = http2.connect(url, { ...tls, settings: { initialWindowSize: windowBytes } });
      session.once("connect", () => session.setLocalWindowSize(4 * windowBytes));
      session.on("error", () => undefined);
      return session;
    };
    this.#sessions = Array.from({ length: count }, this.#connect);
  }

  /** Resolves with the response size in bytes. Rejects unless the status is 2xx. */
  call(request: Request): Promise<number> {
    return new Promise((resolve, reject) => {
      const stream = this.#open(request);
      let status = 0;
      let bytes = 0;
      stream.on("response", (headers) => (status = headers[":status"] ?? 0));
      stream.on("data", (chunk: Buffer) => (bytes += chunk.length));
      stream.on("error", reject);
      stream.on("end", () => {
        if (status >= 200 && status < 300) resolve(bytes);
        else reject(new Error(`${request.method ?? "GET"} ${request.path}: ${status}`));
      });
    });
  }

  /** Resolves when the response headers arrive, and passes the body to `onText` as it streams in. */
  follow(path: string, onText: (text: string) => void): Promise<http2.ClientHttp2Stream> {
    return new Promise((resolve, reject) => {
      const stream = this.#open({ path });
      stream.on("response", () => resolve(stream));
      stream.on("error", reject);
      stream.setEncoding("latin1");
      stream.on("data", onText);
    });
  }

  /** Resolves when the response headers arrive, and never reads the body. */
  requestWithoutReading(path: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const stream = this.#open({ path });
      stream.on("response", () => resolve());
      stream.on("error", reject);
    });
  }

  close(): void {
    for (const session of this.#sessions) session.destroy();
  }

  #open({
    path,
    method = "GET",
    body,
    type = "application/json",
    accept = "application/json",
  }: Request): http2.ClientHttp2Stream {
    const index = this.#next++ % this.#sessions.length;
    // The server closes idle connections.
    if (this.#sessions[index]?.closed) this.#sessions[index] = this.#connect();
    const session = this.#sessions[index];
    if (session === undefined) throw new Error("there are no connections");
    const headers = { ":method": method, ":path": path, accept };
    if (body === undefined) return session.request(headers);
    const stream = session.request({ ...headers, "content-type": type }, { endStream: false });
    stream.end(body);
    return stream;
  }
}
