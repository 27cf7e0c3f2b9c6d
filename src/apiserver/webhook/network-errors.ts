/** Formats network errors with the wording of Go's net package, which Kubernetes clients and users recognize. */
import { describeExhaustion, firstAttemptOf, isExhaustion } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";

type DialError = Error & { code?: string; address?: string; port?: number; hostname?: string };

export const deadlineExceededMessage = "context deadline exceeded";

export function goNetworkError(cause: unknown): string {
  const error = firstAttemptOf(cause);
  if (!(error instanceof Error)) return String(error);
  if (isDeadlineExceeded(error)) return deadlineExceededMessage;
  const { code, address, port, hostname, message }: DialError = error;
  const dialPrefix = `dial tcp ${joinHostPort(address ?? "", port ?? "")}`;
  if (isExhaustion(error)) return `${dialPrefix}: ${describeExhaustion(error)}`;
  switch (code) {
    case "ECONNREFUSED":
      return `${dialPrefix}: connect: connection refused`;
    case "EHOSTUNREACH":
      return `${dialPrefix}: connect: no route to host`;
    case "ENOTFOUND":
      return `dial tcp: lookup ${hostname ?? ""}: no such host`;
    case "ECONNRESET":
      return "EOF";
    default:
      return message;
  }
}

export function isDeadlineExceeded(error: unknown): boolean {
  return error instanceof Error && (error.name === "TimeoutError" || error.name === "AbortError");
}
