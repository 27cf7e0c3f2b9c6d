/**
 * Runs a gRPC health probe on a dedicated HTTP/2 connection. The gRPC library is not used because it cannot abort a
 * hung connection, so each probe of a stuck container would leak a socket. Messages match upstream.
 */
import type { ClientHttp2Session, IncomingHttpHeaders } from "node:http2";
import { connect } from "node:net";
import { join } from "node:path";
import { unescape } from "node:querystring";
import { setTimeout as delay } from "node:timers/promises";
import { status as codes } from "@grpc/grpc-js";
import type { MethodDefinition } from "@grpc/grpc-js";
import { ProtoFile } from "#lib/protobuf/proto-file.ts";
import { formatGrpcError } from "#lib/host/grpc.ts";
import { connectHttp2 } from "#lib/http/builtin.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { goDuration } from "../plan/backoff.ts";
import { failed } from "./target.ts";
import type { ProbeResult } from "./target.ts";

export interface GrpcTarget {
  host: string;
  port: number;
  service: string;
}

type Check = MethodDefinition<{ service: string }, { status: string }>;

/** Each gRPC message is prefixed with a compression flag and its length. */
const prefixBytes = 5;
const maxResponseBytes = 10 * 1024;
const redialMs = 1000;

let check: Check | undefined;

/** Succeeds if the status is SERVING. Never rejects, and always closes its socket. */
export async function grpcProbe(target: GrpcTarget, timeoutMs: number): Promise<ProbeResult> {
  const controller = new AbortController();
  const { signal } = controller;
  using _deadline = setTimeout(() => controller.abort(), timeoutMs);
  const within = `within ${goDuration(timeoutMs)}`;
  try {
    const session = await dial(target, signal);
    if (session === undefined) {
      const address = joinHostPort(target.host, target.port);
      return failed(`timeout: failed to connect service "${address}" ${within}: context deadline exceeded`);
    }
    const status = await callCheck(session, target.service, signal);
    if (status === "SERVING") return { outcome: "succeeded", message: "" };
    return failed(`service unhealthy (responded with "${status}")`);
  } catch (error) {
    const { code, details } =
      error instanceof CallError ? error : new CallError(codes.UNAVAILABLE, String(error));
    if (signal.aborted || code === codes.DEADLINE_EXCEEDED)
      return failed(`timeout: health rpc did not complete ${within}`);
    if (code !== codes.UNIMPLEMENTED)
      return failed(`error: health rpc probe failed: ${formatGrpcError({ code, details })}`);
    return failed(
      `error: this server does not implement the grpc health protocol (grpc.health.v1.Health): ${details}`,
    );
  } finally {
    controller.abort();
  }
}

class CallError extends Error {
  readonly code: codes;
  readonly details: string;

  constructor(code: codes, details: string) {
    super(details);
    this.code = code;
    this.details = details;
  }
}

/** Retries until the server sends its HTTP/2 settings or `signal` aborts. Aborting also closes the connection. */
async function dial(
  { host, port }: GrpcTarget,
  signal: AbortSignal,
): Promise<ClientHttp2Session | undefined> {
  while (!signal.aborted) {
    const socket = connect({ host, port, noDelay: true, signal });
    const session = connectHttp2(`http://${joinHostPort(host, port)}`, { createConnection: () => socket });
    const isReady = await new Promise<boolean>((resolve) => {
      session.once("remoteSettings", () => resolve(true));
      for (const each of [session, socket]) each.on("error", () => resolve(false));
      socket.once("close", () => resolve(false));
    });
    if (isReady) return session;
    socket.destroy();
    await delay(redialMs, undefined, { signal }).catch(() => undefined);
  }
  return undefined;
}

/** Returns the name of the serving status. */
async function callCheck(session: ClientHttp2Session, service: string, signal: AbortSignal): Promise<string> {
  check ??= loadCheck();
  const message = check.requestSerialize({ service });
  const prefix = Buffer.alloc(prefixBytes);
  prefix.writeUInt32BE(message.length, 1);
  const headers = {
    ":method": "POST",
    ":path": check.path,
    "content-type": "application/grpc",
    te: "trailers",
  };
  const call = session.request(headers, { signal }).end(Buffer.concat([prefix, message]));
  const fields: IncomingHttpHeaders = {};
  for (const part of ["response", "trailers"]) call.once(part, (received) => Object.assign(fields, received));
  let response = Buffer.alloc(0);
  call.on("data", (chunk: Buffer) => {
    response = Buffer.concat([response, chunk]);
    if (response.length > maxResponseBytes)
      call.destroy(new CallError(codes.RESOURCE_EXHAUSTED, "the response is too large"));
  });
  await new Promise((resolve, reject) => void call.on("error", reject).on("close", resolve));
  throwIfFailed(fields);
  if (response.length < prefixBytes) throw new CallError(codes.INTERNAL, "the response has no message");
  return check.responseDeserialize(response.subarray(prefixBytes)).status;
}

function throwIfFailed(fields: IncomingHttpHeaders): void {
  const { ":status": httpStatus, "grpc-status": code, "grpc-message": details = "" } = fields;
  if (code === "0") return;
  if (code !== undefined) throw new CallError(Number(code), unescape(String(details)));
  if (httpStatus === undefined) throw new CallError(codes.UNAVAILABLE, "error reading from server: EOF");
  throw new CallError(
    Number(httpStatus) === 404 ? codes.UNIMPLEMENTED : codes.UNKNOWN,
    `unexpected HTTP status code received from server: ${String(httpStatus)}`,
  );
}

function loadCheck(): Check {
  const file = new ProtoFile(join(import.meta.dirname, "health.proto"), { enums: String });
  return file.service("grpc.health.v1.Health")["Check"]!;
}
