/** What goes wrong between two ends, in the words of Go's network library: clients and users know these. */
import { joinHostPort } from "#base/host-port.ts";

export const tooLate = "context deadline exceeded";

export function goNetworkError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.name === "TimeoutError" || error.name === "AbortError") return tooLate;
  const { code, address, port, message } = error as NodeJS.ErrnoException & {
    address?: string;
    port?: number;
  };
  const dialled = `dial tcp ${joinHostPort(address ?? "", port ?? "")}`;
  switch (code) {
    case "ECONNREFUSED":
      return `${dialled}: connect: connection refused`;
    case "EHOSTUNREACH":
      return `${dialled}: connect: no route to host`;
    case "ENOTFOUND":
      return `dial tcp: lookup ${(error as { hostname?: string }).hostname ?? ""}: no such host`;
    case "ECONNRESET":
      return "EOF";
    case "DEPTH_ZERO_SELF_SIGNED_CERT":
    case "SELF_SIGNED_CERT_IN_CHAIN":
    case "UNABLE_TO_GET_ISSUER_CERT_LOCALLY":
    case "UNABLE_TO_VERIFY_LEAF_SIGNATURE":
      return "tls: failed to verify certificate: x509: certificate signed by unknown authority";
    case "CERT_HAS_EXPIRED":
      return "tls: failed to verify certificate: x509: certificate has expired or is not yet valid";
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return `tls: failed to verify certificate: x509: ${message}`;
    default:
      return message;
  }
}
