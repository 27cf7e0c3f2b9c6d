/**
 * The endpoint through which `trivet upgrade --cluster` upgrades this node, and the only upgrade code in a running
 * node. It connects the caller to a process that performs one step, such as unpacking a release. A step runs the
 * caller's code as root, so it requires a certificate that only the holder of a CA key can issue. No RBAC role
 * suffices, and neither does the API server's certificate, which users can use through `nodes/proxy`.
 */
import { join } from "node:path";
import type { Readable, Writable } from "node:stream";
import type { TLSSocket } from "node:tls";
import { closeGracefully } from "#lib/base/sockets.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";

type OwnCommand = ChildProcess & { stdin: Writable; stdout: Readable };

/** The value of the HTTP Upgrade header. It is also the TLS server name on the Raft port of a voting-only node. */
export const upgradeProtocol = "trivet-upgrade";
/** The Certificates API never signs for this group. */
export const upgradeSubject = { commonName: "trivet:upgrade", organization: "system:masters" };

/** Takes over a connection that has requested an HTTP upgrade to `upgradeProtocol`. */
export function acceptUpgrade(dataDir: string, socket: TLSSocket): void {
  socket.on("error", () => socket.destroy());
  const subject = socket.authorized ? socket.getPeerCertificate().subject : undefined;
  if (subject?.CN !== upgradeSubject.commonName || subject.O !== upgradeSubject.organization)
    return refuse(socket, "403 Forbidden");
  startOwnCommand(dataDir, "upgrade-step").then(
    (step) => connectStep(step, socket),
    () => refuse(socket, "503 Service Unavailable"),
  );
}

function refuse(socket: TLSSocket, status: string): void {
  socket.write(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`);
  closeGracefully(socket);
}

function connectStep(step: OwnCommand, socket: TLSSocket): void {
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${upgradeProtocol}\r\n\r\n`,
  );
  // A failed step stops reading. Discard the remaining input, so that its response still reaches the caller.
  const discard = (): unknown => socket.unpipe().resume();
  socket.pipe(step.stdin).on("error", discard).on("close", discard);
  step.stdout.pipe(socket);
  socket.on("close", () => {
    step.stdin.destroy();
    step.stdout.resume();
  });
}

/** Starts a command of the release that this node runs. Its errors go to the node's log. */
export function startOwnCommand(dataDir: string, ...args: string[]): Promise<OwnCommand> {
  const launcher = join(import.meta.dirname, "../../../trivet");
  return startProcess("/bin/sh", [launcher, ...args, "--data-dir", dataDir], {
    stdio: ["pipe", "pipe", "inherit"],
    env: { ...process.env, TRIVET_FOLLOWED: process.env["TRIVET_COMMAND"] ?? launcher },
  });
}
