/** Servers on loopback for tests of HTTP clients. */
import http from "node:http";
import net from "node:net";
import { pipeline } from "node:stream";
import type { TestContext } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";

/** Tunnels each CONNECT to `port` on loopback, whichever host it names, and responds to plain requests with their URL. */
export async function startProxy(t: TestContext, port: number, server: net.Server = http.createServer()) {
  const requests: string[] = [];
  const record = ({ url, headers }: http.IncomingMessage) =>
    requests.push(`${url} ${atob(headers["proxy-authorization"]?.slice("Basic ".length) ?? "")}`.trim());
  server.on("request", (request: http.IncomingMessage, response: http.ServerResponse) => {
    record(request);
    response.end(request.url);
  });
  server.on("connect", (request: http.IncomingMessage, socket: net.Socket) => {
    record(request);
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, net.connect(port, "127.0.0.1"), socket, () => {});
  });
  return { address: `127.0.0.1:${await listen(t, server)}`, requests };
}

/** Listens on a free port until the test ends, and returns the port. */
export async function listen(t: TestContext, server: net.Server): Promise<number> {
  const sockets: net.Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket));
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return listenOnFreePort(server);
}
