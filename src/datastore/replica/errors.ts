/**
 * The errors that a replica (a node's member of the Raft datastore) returns. They use etcd's messages if clients may
 * match on them.
 */

import { FatalError, StatusError } from "#lib/base/errors.ts";

/** The outcome of the write is unknown. */
export function timeoutError(): StatusError {
  return new StatusError("Timeout", "etcdserver: request timed out");
}

/**
 * The request was definitely not executed. There is no Retry-After, so that the client fails fast or tries another
 * node.
 */
export function noLeaderError(): StatusError {
  return new StatusError(
    "ServiceUnavailable",
    "etcdserver: no leader: this node cannot reach a quorum of the datastore's voters",
  );
}

export function overloadError(): StatusError {
  return new StatusError("TooManyRequests", "etcdserver: too many requests", {
    details: { retryAfterSeconds: 1 },
  });
}

export function stoppedError(): StatusError {
  return new StatusError("ServiceUnavailable", "etcdserver: server stopped");
}

export function diskFullError(): StatusError {
  return new StatusError(
    "ServiceUnavailable",
    "the datastore's disk is full: free up space in the data directory",
  );
}

/** The replica has stopped in order to rejoin as a new member. It must be opened again, which needs no new process. */
export class RejoinRequiredError extends FatalError {
  constructor(message: string) {
    super("corrupt", message);
  }
}
