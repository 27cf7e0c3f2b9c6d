/**
 * Implements exec and attach for WebSocket clients, by bridging v4 and v5.channel.k8s.io to the runtime's SPDY streams.
 * v5 adds the half-close of stdin.
 */
import type { WebSocket } from "ws";
import type { CloseWebSocket } from "#lib/base/sockets.ts";
import { interruptedStatus } from "#lib/http/session-relay.ts";
import { connectSpdy } from "./spdy-client.ts";
import type { SpdyConnection, SpdyStream } from "./spdy-client.ts";

export const remoteCommandProtocols = ["v5.channel.k8s.io", "v4.channel.k8s.io"];

export interface StreamSelection {
  stdin: boolean;
  stdout: boolean;
  stderr: boolean;
  tty: boolean;
}

const channels = { stdin: 0, stdout: 1, stderr: 2, error: 3, resize: 4, close: 255 };
const bufferLimitBytes = 1024 * 1024;
/**
 * client-go gives up after a minute without a pong, and on a slow link the replies to its pings queue behind minutes of
 * output, or the pings behind minutes of input. Progress in either direction therefore sends unsolicited pongs (RFC 6455,
 * 5.5.3). A timer would also keep a client waiting whose write of stdin has timed out.
 */
const pongIntervalBytes = 32 * 1024;

/** Connects to the runtime. Call it before responding to the client, so that a failure can still be reported. */
export function openRemoteCommand(url: string): Promise<SpdyConnection> {
  return connectSpdy(url, "v4.channel.k8s.io");
}

/** Relays the session until the command exits or the client disconnects. */
export function bridge(
  socket: WebSocket,
  close: CloseWebSocket,
  connection: SpdyConnection,
  selected: StreamSelection,
): void {
  // Clients treat an empty message on the first output channel as the signal that the session is open.
  socket.send(
    Buffer.of(selected.stdout ? channels.stdout : selected.stderr ? channels.stderr : channels.error),
  );
  const open = (name: string) => connection.open({ streamType: name });
  // The runtime expects the error stream first.
  const error = open("error");
  const stdin = selected.stdin ? open("stdin") : undefined;
  const outputs: SpdyStream[] = [error];
  const onProgress = createHeartbeat(socket);
  function send(channel: number, data: Buffer): void {
    onProgress(data.length);
    socket.send(Buffer.concat([Buffer.of(channel), data]), () => {
      if (socket.bufferedAmount < bufferLimitBytes) connection.resume();
    });
    if (socket.bufferedAmount >= bufferLimitBytes) connection.pause();
  }
  let hasStatus = false;
  error.onData = (data) => {
    hasStatus = true;
    send(channels.error, data);
  };
  for (const name of ["stdout", "stderr"] as const) {
    // A TTY has no separate stderr.
    if (!selected[name] || (name === "stderr" && selected.tty)) continue;
    const stream = open(name);
    stream.onData = (data) => send(channels[name], data);
    outputs.push(stream);
  }
  const resize = selected.tty ? open("resize") : undefined;
  let openOutputs = outputs.length;
  for (const stream of outputs)
    stream.onEnd = () => {
      openOutputs--;
      if (openOutputs > 0) return;
      // Clients take a missing exit status for success.
      if (!hasStatus) send(channels.error, Buffer.from(interruptedStatus));
      close(1000);
      connection.close();
    };
  socket.on("message", (message: Buffer) => {
    onProgress(message.length);
    const channel = message[0];
    const data = message.subarray(1);
    if (channel === channels.close) {
      if (data[0] === channels.stdin) stdin?.end();
      return;
    }
    const target = channel === channels.stdin ? stdin : channel === channels.resize ? resize : undefined;
    if (target && data.length > 0 && !target.write(data)) socket.pause();
  });
  connection.onDrain = () => socket.resume();
  connection.onClose = () => close(1000);
  socket.on("close", () => connection.close());
  socket.on("error", () => connection.close());
}

function createHeartbeat(socket: WebSocket): (bytes: number) => void {
  let bytesSincePong = 0;
  return (bytes) => {
    bytesSincePong += bytes;
    // client-go speaks only v5 over WebSocket.
    if (bytesSincePong < pongIntervalBytes || socket.protocol !== "v5.channel.k8s.io") return;
    bytesSincePong = 0;
    socket.pong();
  };
}
