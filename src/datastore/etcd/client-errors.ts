/** Translates gRPC errors from an external etcd into the errors of `Backend` (Trivet's key-value storage interface). */
import { StatusError, toError } from "#lib/base/errors.ts";
import { GrpcError } from "#lib/grpc/errors.ts";
import { leaseExistsError, leaseNotFoundError } from "#lib/backend/leases.ts";
import { compactedError, futureRevisionError } from "#lib/backend/transaction.ts";

/** If the connection breaks during a write, the outcome is unknown and the error is a Timeout. */
export function clientError(error: unknown, kind: "read" | "write"): Error {
  if (!(error instanceof GrpcError)) return toError(error);
  const { code, details, wasSent } = error;
  if (/required revision has been compacted/.test(details)) return compactedError();
  if (/required revision is a future revision/.test(details)) return futureRevisionError();
  if (/requested lease not found/.test(details)) return leaseNotFoundError();
  if (/lease already exists/.test(details)) return leaseExistsError();
  if (/request is too large/.test(details)) return new StatusError("RequestEntityTooLarge", details);
  switch (code) {
    case "InvalidArgument":
    case "OutOfRange":
    case "FailedPrecondition":
      return new StatusError("BadRequest", details);
    case "NotFound":
      return new StatusError("NotFound", details);
    case "Unauthenticated":
    case "PermissionDenied":
      return new StatusError("Forbidden", `the external datastore denied access to this node: ${details}`);
    case "ResourceExhausted":
      // A database over its quota rejects writes until an administrator acts, so an early retry would not help.
      return /space exceeded/.test(details)
        ? new StatusError("ServiceUnavailable", details)
        : new StatusError("TooManyRequests", details, { details: { retryAfterSeconds: 1 } });
    case "Unimplemented":
      return new StatusError(
        "ServiceUnavailable",
        `the external datastore does not implement the etcd API: ${details}`,
      );
    case "Unavailable":
      if (kind === "read" || !wasSent || /etcdserver: no leader/.test(details))
        return new StatusError(
          "ServiceUnavailable",
          `the external datastore is not responding: ${failureReason(details)}`,
        );
      return new StatusError("Timeout", "etcdserver: request timed out", { cause: error });
    default:
      return new StatusError("Timeout", "etcdserver: request timed out", { cause: error });
  }
}

/** Creates the error for an unreachable cluster. `reasons` maps each endpoint to its failure. */
export function unreachableError(reasons: ReadonlyMap<string, string>, cause: unknown): StatusError {
  const summary = [...Map.groupBy(reasons, ([, reason]) => reason)]
    .map(([reason, group]) => `${group.map(([endpoint]) => endpoint).join(", ")}: ${reason}`)
    .join("; ");
  return new StatusError("ServiceUnavailable", `failed to connect to the external datastore: ${summary}`, {
    cause,
  });
}

/** Translates a connection error into a reason that tells the user what to check. */
export function failureReason(details: string): string {
  const known = knownReasons.find(([pattern]) => pattern.test(details));
  if (known === undefined) return details;
  const [pattern, reason] = known;
  return reason + (pattern.exec(details)?.[1] ?? "");
}

const knownReasons: readonly [RegExp, string][] = [
  [
    /alert (?:bad certificate|unknown ca|certificate required|certificate expired|certificate unknown|handshake failure)/,
    "the server rejected this node's certificate (check --datastore-cert, --datastore-key)",
  ],
  [/current time \S+ is after/, "the server certificate has expired"],
  [/current time \S+ is before/, "the server certificate is not yet valid according to this host's clock"],
  [
    /signed by unknown authority/,
    "the server certificate is signed by an unknown authority (check --datastore-ca)",
  ],
  [/x509: (.*)/, "failed to verify the server certificate: "],
  [
    /wrong version number|packet length too long|EPROTO/,
    "the server does not use TLS (try http:// instead of https://)",
  ],
  [/ECONNREFUSED/, "connection refused"],
  [/ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|deadline exceeded|did not respond/, "no response"],
  [/ENOTFOUND|EAI_AGAIN/, "failed to resolve the host name"],
  [
    /ECONNRESET|EPIPE|closed the connection|from server: EOF|Protocol error/,
    "the server closed the connection (if it requires TLS, use https:// instead of http://)",
  ],
];
