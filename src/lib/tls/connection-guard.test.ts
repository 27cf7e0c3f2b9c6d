/** Covers Node's HTTPS server. `connection-limits.test.ts` of the API server covers the budget and the deadlines. */
import assert from "node:assert/strict";
import { once } from "node:events";
import https from "node:https";
import type { Socket } from "node:net";
import { test } from "node:test";
import tls from "node:tls";
import { createAuthority } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { connectionGuard } from "./connection-guard.ts";

test("an upgraded connection is limited unless it is released", { timeout: 60_000 }, async (t) => {
  const { certificate: cert, key } = await createAuthority("test", 1);
  const server = https.createServer({ cert, key });
  connectionGuard.protect(server);
  server.on("upgrade", ({ url }, socket: Socket) => {
    if (url === "/authenticated") connectionGuard.release(socket);
    socket.on("error", () => socket.destroy()).on("end", () => socket.end("complete"));
    socket.resume().write("upgraded");
  });
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
  const upload = async (path: string): Promise<string> => {
    const socket = tls.connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
    socket.write(`GET ${path} HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: test\r\n\r\n`);
    await once(socket, "data");
    socket.on("error", () => socket.destroy()).end("\r\n".repeat(1 << 20));
    return new Promise((resolve) =>
      socket.on("data", (data) => resolve(String(data))).on("close", () => resolve("closed")),
    );
  };
  assert.equal(await upload("/authenticated"), "complete");
  assert.equal(await upload("/anonymous"), "closed");
});
