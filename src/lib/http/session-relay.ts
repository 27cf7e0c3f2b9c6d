/**
 * Relays an upgraded connection. Most protocols are copied as bytes, but exec and attach over SPDY would then lose
 * output silently:
 *
 * - The runtime closes its socket when the command exits, while megabytes for a slow client may still be in its send
 *   buffer. One more byte from the client, such as a ping, makes the kernel discard them.
 * - client-go reports success for a connection that ends without an exit status.
 */
import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { closeGracefully, sessionLingerMs, splice } from "#lib/base/sockets.ts";
import { dataFrame, finFlag, FrameReader, frameTypes } from "./spdy-frames.ts";
import type { Frame } from "./spdy-frames.ts";

/** Clients open the stream for the exit status first. */
const errorStreamId = 1;
/** A client that sends pings but does not read gets no replies beyond this backlog. */
const maxBacklogBytes = 1024 * 1024;

const interruptedMessage = "lost the connection to the container: the output may be incomplete";

/** The exit status of a command whose real status never arrived. */
export const interruptedStatus = JSON.stringify({
  metadata: {},
  status: "Failure",
  message: interruptedMessage,
  reason: "InternalError",
  code: 500,
});

/** `headers` are those of the server's 101 response, which the client must have been sent. */
export function relaySession(client: Socket, server: Socket, headers: IncomingHttpHeaders): void {
  const protocol = String(headers["x-stream-protocol-version"]);
  const isCommand = headers.upgrade?.toUpperCase() === "SPDY/3.1" && protocol.endsWith("channel.k8s.io");
  if (!isCommand || client.destroyed || server.destroyed) return splice(client, server, sessionLingerMs);
  // Before v4, the exit status is plain text.
  relayCommand(client, server, /^(v[23]\.)?channel/.test(protocol) ? interruptedMessage : interruptedStatus);
}

/**
 * Node destroys a socket when a write fails, and with it the unread input. A command that exits without consuming its
 * stdin would lose its exit status that way. Reading still detects the end of the connection.
 */
export function ignoreWriteErrors(socket: Socket): void {
  const [write, writev] = [socket._write.bind(socket), socket._writev!.bind(socket)];
  socket._write = (chunk, encoding, done) => write(chunk, encoding, () => done());
  socket._writev = (chunks, done) => writev(chunks, () => done());
}

function relayCommand(client: Socket, server: Socket, failure: string): void {
  let hasOutputSincePing = false;
  let isComplete = false;
  ignoreWriteErrors(server);
  copyFrames(client, server, ({ type, id, bytes }) => {
    // Even IDs are replies to the server's pings.
    if (type !== frameTypes.ping || id % 2 === 0) return true;
    // Only an idle server needs the ping, to reset its idle timeout.
    if (!hasOutputSincePing && !server.isPaused()) return true;
    hasOutputSincePing = false;
    if (client.writable && client.writableLength < maxBacklogBytes) client.write(bytes);
    return false;
  });
  copyFrames(server, client, ({ type, id, endsStream }) => {
    const isData = type === frameTypes.data;
    hasOutputSincePing ||= isData;
    isComplete ||= type === frameTypes.goAway || (id === errorStreamId && (isData || endsStream));
    return true;
  });
  client.on("end", () => server.end()).on("close", () => closeGracefully(server));
  server.on("end", () => server.destroy());
  server.on("close", () => {
    if (!isComplete && client.writable) client.write(dataFrame(errorStreamId, finFlag, Buffer.from(failure)));
    closeGracefully(client, sessionLingerMs);
  });
}

/** Writes only whole frames, so that other frames can be inserted at any time. */
function copyFrames(from: Socket, to: Socket, shouldCopy: (frame: Frame) => boolean): void {
  const reader = new FrameReader();
  from.on("error", () => from.destroy());
  from.on("data", (chunk: Buffer) => {
    for (const frame of reader.push(chunk))
      if (shouldCopy(frame) && to.writable && !to.write(frame.bytes)) from.pause();
  });
  to.on("drain", () => from.resume());
  from.resume();
}
