/** Keeps a test cluster's outgoing connections on this machine. */
import { StatusError } from "#lib/base/errors.ts";

/** The address of a simulated pod may belong to a real machine on the user's network. */
export function requireLoopback(host: string): void {
  if (!/^(localhost|127(\.\d+){3}|::1)$/.test(host))
    throw new StatusError(
      "ServiceUnavailable",
      `a test cluster runs no container and connects only to loopback, not to ${host}`,
    );
}
