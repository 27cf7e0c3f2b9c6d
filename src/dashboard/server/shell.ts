/**
 * An exec or attach session that the node keeps open, with its recent output, so that it survives a page reload. It is
 * opened through the API server as the user, so authorization, admission and auditing are the same as for `kubectl
 * exec`.
 */
import { text } from "node:stream/consumers";
import type { Socket } from "node:net";
import { duplexPair } from "node:stream";
import * as v from "valibot";
import type { WebSocket } from "ws";
import { tryParseJson } from "#lib/base/validate.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpUser } from "#lib/base/http.ts";
import { statusError } from "#kube/client/status-error.ts";
import type { ShellOutput, ShellTarget } from "../protocol.ts";
import { Scrollback } from "./scrollback.ts";

export type Upgrade = (request: HttpRequest, socket: Socket) => void;

const channels = { input: 0, status: 3, size: 4 };
/**
 * The minimum output that is replayed after a reload. It is also the limit of unread output, above which the stream is
 * paused.
 */
const scrollbackBytes = 128 << 10;
const maxInputBytes = 1 << 20;
const recentChunkCount = 16;
const handshakeTimeoutMs = 30_000;
const startShellScript = "export TERM=xterm-256color; command -v bash >/dev/null && exec bash; exec sh";

export class Shell {
  readonly #socket: WebSocket;
  readonly #output = new Scrollback();
  /** The offset up to which the client has read. */
  #readOffset = 0;
  #recentChunkIds: string[] = [];
  #endReason = "the connection to the container was lost";
  #hasEnded = false;
  #wake: (() => void) | undefined;

  constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on("message", (message: Buffer) => this.#onMessage(message[0], message.subarray(1)));
    socket.on("close", () => {
      this.#hasEnded = true;
      this.#wake?.();
    });
  }

  /**
   * Returns the output from `offset` on. If there is none, waits until output arrives, `signal` aborts or another read
   * starts.
   */
  async read(offset: number, signal: AbortSignal): Promise<ShellOutput> {
    this.#wake?.();
    if (offset >= this.#output.end && !this.#hasEnded && !signal.aborted)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        signal.addEventListener("abort", () => resolve(), { once: true });
      });
    const data = this.#output.from(offset).toString("base64");
    this.#readOffset = this.#output.end;
    this.#socket.resume();
    return { data, offset: this.#readOffset, ...(this.#hasEnded && { end: this.#endReason }) };
  }

  /** Sends input. `chunkId` deduplicates it, so that a client can retry after a lost response. */
  write(data: Uint8Array, chunkId: string): void {
    if (this.#recentChunkIds.includes(chunkId)) return;
    if (this.#socket.bufferedAmount + data.length > maxInputBytes)
      throw new StatusError("TooManyRequests", "the container's input buffer is full");
    this.#recentChunkIds = [...this.#recentChunkIds.slice(-recentChunkCount), chunkId];
    this.#socket.send(Buffer.concat([Buffer.of(channels.input), data]));
  }

  resize(columns: number, rows: number): void {
    const size = JSON.stringify({ Width: columns, Height: rows });
    this.#socket.send(Buffer.concat([Buffer.of(channels.size), Buffer.from(size)]));
  }

  close(): void {
    this.#socket.terminate();
  }

  #onMessage(channel: number | undefined, data: Buffer): void {
    if (data.length === 0) return;
    if (channel === channels.status) {
      this.#endReason = messageOf(data.toString()) ?? "";
      return;
    }
    this.#output.add(data, Math.min(this.#readOffset, this.#output.end - scrollbackBytes));
    if (this.#output.end - this.#readOffset > scrollbackBytes) this.#socket.pause();
    this.#wake?.();
  }
}

/** Rejects with the API server's error if the exec or attach is denied. */
export async function openShell(
  upgrade: Upgrade,
  user: HttpUser,
  target: ShellTarget,
  container: string,
): Promise<Shell> {
  const { WebSocket } = await import("ws");
  const path = `/api/v1/namespaces/${target.namespace}/pods/${target.pod}/${target.way}`;
  const query = new URLSearchParams({ container, stdin: "true", stdout: "true", tty: "true" });
  if (target.way === "exec") for (const arg of ["sh", "-c", startShellScript]) query.append("command", arg);
  const [clientSide, serverSide] = memorySockets();
  const closed = new AbortController();
  const socket = new WebSocket("ws://localhost", "v4.channel.k8s.io", {
    createConnection: () => clientSide,
    perMessageDeflate: false,
    maxPayload: maxInputBytes,
    finishRequest(outgoing) {
      const headers = {
        ...(outgoing.getHeaders() as Record<string, string>),
        "user-agent": "trivet-dashboard",
      };
      const head = { method: "GET", path, query: query.toString(), headers, user };
      // The API server receives the request as an object, so the serialized request is discarded.
      serverSide.once("data", () =>
        upgrade({ ...head, body: new Uint8Array(), signal: closed.signal }, serverSide),
      );
      outgoing.end();
    },
  });
  socket.on("close", () => {
    closed.abort();
    serverSide.destroy();
  });
  const shell = new Shell(socket);
  const timer = setTimeout(() => socket.terminate(), handshakeTimeoutMs);
  try {
    await new Promise((resolve, reject) => {
      socket.on("open", resolve);
      socket.on("error", (cause) =>
        reject(
          new StatusError("ServiceUnavailable", `failed to connect to the container: ${cause.message}`, {
            cause,
          }),
        ),
      );
      socket.on("unexpected-response", (_, response) => {
        const rejectWithBody = (body: string) =>
          reject(
            statusError(response.statusCode ?? 500, { kind: "Status", message: messageOf(body) ?? body }),
          );
        text(response).then(rejectWithBody, reject);
      });
    });
    return shell;
  } catch (error) {
    socket.terminate();
    throw error;
  } finally {
    clearTimeout(timer);
  }
}

/** Returns the message of a Status, or the body itself if it is not a Status. */
function messageOf(body: string): string | undefined {
  const status = tryParseJson(v.object({ message: v.optional(v.string()) }), body);
  return status ? status.message : body;
}

/** Returns a connected pair of in-memory sockets. Unlike real sockets, they do not linger for the peer's last bytes. */
function memorySockets(): [Socket, Socket] {
  const asSocket = (side: object) => Object.assign(side, { setTimeout: () => side }) as unknown as Socket;
  const [clientSide, serverSide] = duplexPair();
  serverSide.on("error", () => clientSide.destroy());
  return [asSocket(clientSide), asSocket(serverSide)];
}
