/** Code shared by probes and hooks: port resolution, the result type, and upstream's messages for connection errors. */
import { getSystemErrorMessage } from "node:util";
import { joinHostPort } from "#lib/base/host-port.ts";
import { errorMessage, firstAttemptOf, isExhaustion } from "#lib/base/errors.ts";
import type { AnyContainer } from "../types.ts";

/** Resolves a port number or name. Throws if the container has no port with that name. */
export function portNumber(port: number | string, container: AnyContainer): number {
  if (typeof port === "number") return port;
  const named = container.ports?.find((each) => each.name === port);
  if (named) return named.containerPort;
  const parsed = Number(port);
  if (Number.isInteger(parsed) && parsed > 0) return parsed;
  throw new Error(`strconv.Atoi: parsing ${JSON.stringify(port)}: invalid syntax`);
}

export function connectionError(cause: Error): string {
  const error = firstAttemptOf(cause) as NodeJS.ErrnoException & { address?: string; port?: number };
  const { code, errno, syscall, message, address = "", port = 0 } = error;
  if (isPlainHttpResponse(error)) return "http: server gave HTTP response to HTTPS client";
  if (errno === undefined) return code === "ECONNRESET" ? "EOF" : message;
  const reason = `${syscall}: ${code === "EHOSTUNREACH" ? "no route to host" : getSystemErrorMessage(errno)}`;
  return syscall === "connect" ? `dial tcp ${joinHostPort(address, port)}: ${reason}` : reason;
}

/** Whether a TLS handshake reached a server without TLS. Node reports OpenSSL's reason only as text. */
export function isPlainHttpResponse(error: unknown): boolean {
  return errorMessage(error).includes("wrong version number");
}

/** "warning" counts as success. "errored" says nothing about the container, as when the runtime fails. */
export interface ProbeResult {
  outcome: "succeeded" | "warning" | "failed" | "errored";
  /** The message for the event. */
  message: string;
}

export function failed(message: string): ProbeResult {
  return { outcome: "failed", message };
}

/** A probe that the node could not send must not restart the container. */
export function failedToConnect(error: unknown, message: string): ProbeResult {
  return { outcome: isExhaustion(error) ? "errored" : "failed", message };
}
