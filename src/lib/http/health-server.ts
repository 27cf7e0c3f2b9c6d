/**
 * Runs a plain HTTP listener for health checks or metrics. If the port is in use, it logs one
 * warning and keeps retrying.
 */
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { createHttpServer } from "./builtin.ts";

export interface HealthResponse {
  status: number;
  type: string;
  headers?: Record<string, string>;
  body: string;
}

const retryMs = 5_000;
/** Connections are limited, because the port is unauthenticated. */
const connectionsMax = 256;
const idleTimeoutMs = 10_000;

export function serveWhenFree(
  address: { host: string; port: number },
  handle: (path: string, query: URLSearchParams) => HealthResponse,
  clock: Clock,
  logger: Logger,
): { close(): Promise<void> } {
  const server = createHttpServer((request, response) => {
    const [path = "", query] = request.url!.split("?");
    const { status, type, headers = {}, body } = handle(path, new URLSearchParams(query));
    response.statusCode = status;
    response.setHeaders(new Map(Object.entries(headers)));
    response.setHeader("Content-Type", type).setHeader("X-Content-Type-Options", "nosniff").end(body);
  });
  server.maxConnections = connectionsMax;
  server.timeout = idleTimeoutMs;
  let retry: Timer | undefined;
  server.on("error", (error) => {
    if (retry === undefined)
      logger.warn("failed to listen on a health or metrics port; pods and Services are not affected", {
        port: address.port,
        error: String(error),
      });
    if (!server.listening) retry = clock.setTimer(retryMs, () => server.listen(address));
  });
  server.listen(address);
  return {
    close() {
      retry?.cancel();
      server.closeAllConnections();
      return new Promise((resolve) => server.close(() => resolve()));
    },
  };
}
