/**
 * `pause-notice-process.ts DATA MESSAGE` answers every request to a paused node's API with 503 and the message.
 * It writes to file descriptor 3 and closes it once it listens. It uses no CPU between requests.
 */
import { closeSync, writeSync } from "node:fs";
import { createServer } from "node:https";
import { readCredentials } from "#cluster/pki/pki.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { strongTls } from "#lib/tls/server.ts";

const [dataDir = "", message = ""] = process.argv.slice(2);
const { cert, key } = readCredentials(dataDir, "api-server");
const port = readIdentity(dataDir)!.ports.api;
const readyFd = 3;
const idleTimeoutMs = 5_000;
const dayMs = 86_400_000;

const status = {
  kind: "Status",
  apiVersion: "v1",
  status: "Failure",
  reason: "ServiceUnavailable",
  code: 503,
};
const headers = {
  "content-type": "application/json",
  // kubectl discards the body of a failed discovery request, but always prints a warning.
  warning: `299 - ${JSON.stringify(message)}`,
};

const server = createServer(
  { ...strongTls, cert, key, handshakeTimeout: idleTimeoutMs, connectionsCheckingInterval: dayMs },
  (_request, response) =>
    response.writeHead(status.code, headers).end(JSON.stringify({ ...status, message })),
);
server.maxConnections = 64;
server.setTimeout(idleTimeoutMs);
process.chdir("/");
server.listen(port, () => {
  writeSync(readyFd, "\n");
  closeSync(readyFd);
});
