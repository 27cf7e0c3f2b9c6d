/**
 * The kubelet API server (port 10250): logs, exec, attach, port forwarding, run, stats and metrics. This file handles
 * connections and authorization. The handlers are in routes.ts and sessions.ts.
 */
import { createServer } from "node:https";
import type { IncomingMessage } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { getOwn } from "#lib/base/json.ts";
import { declaresBody, HeadMemoryBudget, Http1HeadTracker, maxHeadBytes } from "#lib/base/request-heads.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { replaceableCredentials, splitBundle } from "#lib/tls/credentials.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { strongTls } from "#lib/tls/server.ts";
import type { VerifyNode } from "#lib/tls/server.ts";
import type { AgentContext } from "../context.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { ImageSharing } from "../image-sharing/sharing.ts";
import { UsageReader } from "../stats/usage.ts";
import { refuseUpgrade, sendError } from "./responses.ts";
import { AgentAuthorizer, nodeFromCertificate } from "./authorizer.ts";
import { handle, requireDebugging } from "./routes.ts";
import type { Sources } from "./routes.ts";

export interface ServingOptions extends Pick<Sources, "pages" | "ownLog" | "calls"> {
  port: number;
  /** Defaults to all addresses. */
  host?: string;
  cert: string | Buffer;
  key: string | Buffer;
  /** The CA bundle that verifies client certificates. */
  clientCa: string;
  verifyNode?: VerifyNode;
  /** Takes over connections that request an upgrade to `protocol`. The handler does its own authorization. */
  guest?: { protocol: string; accept(socket: TLSSocket): void };
  /** Like `guest`, by protocol, for POST requests that the kubelet has authorized and responded to. */
  streams?: Readonly<Record<string, (socket: Socket) => void>>;
}

export interface AgentServer {
  readonly port: number;
  /**
   * Also forgets the cached reviews. If a CA is retired, closes the connections that it authenticated, and those without
   * a client certificate, whose tokens are retired with it.
   */
  setCredentials(credentials: TlsCredentials): void;
  close(): Promise<void>;
}

const podPaths = /^\/(?:containerLogs|exec|attach|portForward|run|checkpoint|pods|stats|metrics\/\w+)\b/;

export async function startAgentServer(
  context: AgentContext,
  options: ServingOptions,
  node: Omit<Sources, "usage"> & {
    whenPodsKnown(): Promise<void>;
    images?: Pick<ImageSharing, "handle"> | undefined;
  },
): Promise<AgentServer> {
  const { cert, key } = options;
  let ca = options.clientCa;
  const server = createServer({
    cert,
    key,
    ca,
    requestCert: true,
    rejectUnauthorized: false,
    ...strongTls,
    maxHeaderSize: maxHeadBytes,
    shouldUpgradeCallback: ({ headers }) => !declaresBody(headers),
  });
  const replaceCredentials = replaceableCredentials(server, ca);
  connectionGuard.protect(server);
  const authorizer = new AgentAuthorizer(context.client, context.clock, node.nodeName);
  const { pages, ownLog, calls } = options;
  const sources = { ...node, pages, ownLog, calls, usage: new UsageReader(context, node) };
  const rejectRevoked = async (request: IncomingMessage): Promise<void> => {
    const caller = nodeFromCertificate(request);
    if (caller !== undefined) await options.verifyNode?.(caller, request.socket as TLSSocket);
  };
  const authorize = async (request: IncomingMessage): Promise<void> => {
    await rejectRevoked(request);
    await authorizer.check(request);
    if (podPaths.test(request.url ?? "")) await node.whenPodsKnown();
  };
  const sockets = new Map<Socket, Http1HeadTracker>();
  const headMemory = new HeadMemoryBudget();
  server.on("secureConnection", (socket) => {
    if (socket.destroyed) return;
    sockets.set(socket, new Http1HeadTracker(socket, headMemory));
    socket.on("close", () => sockets.delete(socket));
  });
  server.on("request", (request, response) => {
    sockets.get(request.socket)?.onRequest(request, response);
    // /images/ is authorized by node certificate instead of RBAC, because nodes have no other access to this API.
    const handled =
      node.images && request.url?.startsWith("/images/")
        ? rejectRevoked(request).then(() => node.images?.handle(request, response))
        : authorize(request).then(() => handle(context, sources, request, response));
    handled.catch((error: unknown) => {
      context.logger.debug("failed to handle kubelet API request", {
        path: request.url,
        error: errorMessage(error),
      });
      if (response.headersSent) response.destroy();
      else sendError(response, error);
    });
  });
  server.on("upgrade", (request, socket: Socket, head) => {
    sockets.get(socket)?.onUpgrade();
    socket.on("error", () => socket.destroy());
    const { guest } = options;
    if (guest && request.headers.upgrade === guest.protocol) return guest.accept(socket as TLSSocket);
    const upgraded = authorize(request).then(async () => {
      if (acceptStream(options, request, socket, head)) return;
      requireDebugging(context);
      const { openSession } = await import("./sessions.ts");
      const { route } = await import("./pod-requests.ts");
      const url = new URL(request.url ?? "/", "https://agent");
      await openSession(context, route(node, url), { request, socket, head });
    });
    upgraded.catch((error: unknown) => refuseUpgrade(socket, error));
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(options.port, options.host, () => {
      server.off("error", reject);
      resolve();
    });
  });
  return {
    port: (server.address() as AddressInfo).port,
    setCredentials(next) {
      replaceCredentials(next);
      authorizer.forgetReviews();
      if (splitBundle(ca).some((each) => !next.ca.includes(each)))
        for (const socket of sockets.keys()) if (!(socket as TLSSocket).authorized) socket.destroy();
      ({ ca } = next);
    },
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        for (const socket of sockets.keys()) socket.destroy();
      }),
  };
}

/** Returns false unless the authorized request is for one of `streams`. */
function acceptStream(
  { streams }: ServingOptions,
  { method, url, headers }: IncomingMessage,
  socket: Socket,
  head: Buffer,
): boolean {
  const { upgrade: protocol = "" } = headers;
  const accept = getOwn(streams, protocol);
  // Only this method and path require the permission to create nodes/proxy.
  if (accept === undefined || method !== "POST" || url !== "/") return false;
  socket.write(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n\r\n`);
  socket.unshift(head);
  accept(socket);
  return true;
}
