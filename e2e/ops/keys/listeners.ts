/** Finds the listeners of the lab's nodes, and reports which credentials they accept. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";
import type { JoinRequest } from "#cluster/membership/join-messages.ts";
import { version } from "#lib/base/version.ts";
import { serverNames } from "#network/wireguard/exchange.ts";
import { waitTimeoutMs } from "../../harness/harness.ts";
import type { Cluster } from "./cluster.ts";
import type { Credential } from "./credentials.ts";

export interface Probe {
  /** Without a path, the probe sends nothing. */
  path?: string;
  servername?: string;
}

export interface Listener extends Probe {
  node: string;
  host: string;
  port: number;
}

/** Every port that other machines can reach must be listed. A port without probes takes no credentials. */
const probes: Record<string, Probe[]> = {
  "16443/tcp": [{ path: "/api" }],
  "10250/tcp": [{ path: "/pods" }],
  // A replica sends keepalives to each peer whose certificate it has accepted.
  "19001/tcp": [{}],
  "12379/tcp": [{ path: "/version" }],
  "32000/tcp": [{ path: "/v2/" }],
  "8474/tcp": Object.values(serverNames).map((servername) => ({ path: "/", servername })),
  // DNS, health checks and liveness probes.
  "253/tcp": [],
  "253/udp": [],
  "10256/tcp": [],
  "8473/udp": [],
  // VXLAN and WireGuard, which the lock-out test checks with a ping.
  "8472/udp": [],
  "8474/udp": [],
};

export async function findListeners(cluster: Cluster, nodes: readonly string[]): Promise<Listener[]> {
  const listeners: Listener[] = [];
  for (const node of nodes) {
    const sockets = await cluster.lab.mustRun(node, [
      "ss",
      "-Hlntu",
      "not src 127.0.0.0/8 and not src [::1]",
    ]);
    for (const line of sockets.trim().split("\n")) {
      const [protocol, , , , local = ""] = line.split(/\s+/);
      const port = Number(local.split(":").at(-1));
      const known = probes[`${port}/${protocol}`];
      assert.ok(known, `${node} listens on ${local}/${protocol}: add a probe for that port`);
      listeners.push(
        ...known.map((probe) => ({ ...probe, node, host: cluster.lab.host(node).address, port })),
      );
    }
  }
  return listeners;
}

/**
 * Tries every credential on every listener. Each listener gets one connection at a time: in a burst, handshakes can miss
 * the server's deadline, and the closed connections would count as refusals.
 */
export async function findAccepted(
  listeners: readonly Listener[],
  credentials: readonly Credential[],
): Promise<{ listener: Listener; name: string }[]> {
  const results = listeners.map(async (listener) => {
    const accepted = [];
    for (const credential of credentials)
      if (await isAccepted(listener, credential)) accepted.push({ listener, name: credential.name });
    return accepted;
  });
  return (await Promise.all(results)).flat();
}

/**
 * Sends the probe's request, and returns the open socket with the first bytes of the response. These are empty if the
 * server closed the connection. A port that is unreachable or silent is an error, and never counts as a refusal.
 */
export async function request(
  listener: Listener,
  credential: Credential,
): Promise<{ socket: TLSSocket; response: string }> {
  const { host, port, servername = "", path } = listener;
  const socket = connect({ host, port, servername, ...credential.tls, rejectUnauthorized: false });
  await once(socket, "connect");
  if (path !== undefined) socket.write(formatRequest(path, credential));
  const response = await new Promise<string>((resolve, reject) => {
    socket.setTimeout(waitTimeoutMs, () => {
      reject(new Error(`${host}:${port} did not respond to ${credential.name}`));
      socket.destroy();
    });
    socket.on("data", (data: Buffer) => resolve(data.toString()));
    socket.on("error", () => resolve("")).on("close", () => resolve(""));
  });
  return { socket: socket.setTimeout(0), response };
}

/** Only 401 and a closed connection are refusals. With 403, the server has authenticated the caller. */
async function isAccepted(listener: Listener, credential: Credential): Promise<boolean> {
  const { socket, response } = await request(listener, credential);
  socket.destroy();
  return response !== "" && !response.startsWith("HTTP/1.1 401 ") && !response.includes("system:anonymous");
}

function formatRequest(path: string, { authorization, join }: Credential): string {
  const headers = `Host: lab\r\n${authorization === undefined ? "" : `Authorization: ${authorization}\r\n`}`;
  if (join === undefined) return `GET ${path} HTTP/1.1\r\n${headers}\r\n`;
  // A valid token gets 403 for the wrong role, and stays unused.
  const body = JSON.stringify({
    ...join,
    role: "control-plane",
    name: "finder",
    address: "10.66.0.99",
    peerPort: 19001,
    apiPort: 16443,
    failureDomain: "",
    version,
  } satisfies JoinRequest);
  return `POST /trivet/v1/join HTTP/1.1\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}
