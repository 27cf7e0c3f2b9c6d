/**
 * Defines the errors that are not bugs. A StatusError is returned to a client as a Kubernetes Status. A FatalError
 * means that the process cannot continue in its environment, and carries the exit code. This file does no I/O.
 */

/** Reasons of a Status, with their HTTP codes (Kubernetes API conventions, "Response Status Kind"). */
export const statusReasons = {
  BadRequest: 400,
  Unauthorized: 401,
  Forbidden: 403,
  NotFound: 404,
  MethodNotAllowed: 405,
  NotAcceptable: 406,
  AlreadyExists: 409,
  Conflict: 409,
  Gone: 410,
  Expired: 410,
  RequestEntityTooLarge: 413,
  UnsupportedMediaType: 415,
  Invalid: 422,
  TooManyRequests: 429,
  InternalError: 500,
  NotImplemented: 501,
  ServiceUnavailable: 503,
  Timeout: 504,
  ServerTimeout: 500,
  StorageReadError: 500,
  "": 500,
} as const;

export type StatusReason = keyof typeof statusReasons;

export interface StatusCause {
  reason?: string;
  message?: string;
  field?: string;
}

export interface StatusDetails {
  name?: string;
  group?: string;
  kind?: string;
  uid?: string;
  causes?: StatusCause[];
  retryAfterSeconds?: number;
}

/** An expected failure that is returned to the client as a Kubernetes Status object. */
export class StatusError extends Error {
  override name = "StatusError";
  readonly reason: StatusReason;
  /** HTTP status code. */
  readonly code: number;
  readonly details: StatusDetails | undefined;

  constructor(
    reason: StatusReason,
    message: string,
    options: { code?: number; details?: StatusDetails; cause?: unknown } = {},
  ) {
    super(message, { cause: options.cause });
    this.reason = reason;
    this.code = options.code ?? statusReasons[reason];
    this.details = options.details;
  }

  /** The v1 Status object, with keys in upstream's order. */
  toStatus(): Record<string, unknown> {
    return {
      kind: "Status",
      apiVersion: "v1",
      metadata: {},
      status: "Failure",
      message: this.message,
      ...(this.reason === "" ? {} : { reason: this.reason }),
      ...(this.details === undefined ? {} : { details: this.details }),
      code: this.code,
    };
  }
}

export function hasReason(error: unknown, ...reasons: StatusReason[]): error is StatusError {
  return error instanceof StatusError && reasons.includes(error.reason);
}

/** The exit codes of FatalError. Code 1 is reserved for ordinary command failures. */
export const exitCodes = {
  corrupt: 70,
  diskFull: 71,
  portTaken: 72,
  badDataDir: 73,
  unsupported: 74,
  addressChanged: 75,
  duplicateNode: 76,
  migrationDiffers: 77,
} as const;

/** The environment prevents the process from continuing. The message is one line, and says what to do. */
export class FatalError extends Error {
  override name = "FatalError";
  readonly kind: keyof typeof exitCodes;

  constructor(kind: keyof typeof exitCodes, message: string, options: { cause?: unknown } = {}) {
    super(message, options);
    this.kind = kind;
  }

  get exitCode(): number {
    return exitCodes[this.kind];
  }
}

/** A command requires a running node for its data directory, but none responds. */
export class NotRunningError extends Error {
  override name = "NotRunningError";
}

/** Returns the message of a caught value. */
export function errorMessage(error: unknown): string {
  const first = firstAttemptOf(error);
  return first instanceof Error ? first.message : String(first);
}

/** A connection to a name with several addresses fails with one error for each, and has no message of its own. */
export function firstAttemptOf(error: unknown): unknown {
  return error instanceof AggregateError && error.message === "" ? (error.errors[0] ?? error) : error;
}

/** Returns a caught value as an Error, wrapping it if necessary. */
export function toError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error), { cause: error });
}

/** Returns false if `action` throws. */
export function succeeds(action: () => unknown): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}

/** Returns the system error code of a caught value, such as "ENOENT". */
export function errorCode(error: unknown): string | undefined {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : undefined;
}

export function hasCode(error: unknown, ...codes: string[]): boolean {
  const code = errorCode(error);
  return code !== undefined && codes.includes(code);
}

/** The resource whose lack a system error reports. Only a fork fails with EAGAIN: Node waits for sockets and pipes. */
const exhaustedResources: Readonly<Record<string, string>> = {
  EAGAIN: "PIDs",
  EMFILE: "file descriptors",
  ENFILE: "file descriptors",
  ENOMEM: "memory",
  ENOSPC: "disk space",
  EDQUOT: "disk space",
};

/** Names the resource that has run out, if that caused the error. Such an error says nothing about its subject. */
export function describeExhaustion(error: unknown): string | undefined {
  const first = firstAttemptOf(error);
  if (!(first instanceof Error)) return undefined;
  const resource = exhaustedResources[errorCode(first) ?? ""];
  return resource === undefined ? describeExhaustion(first.cause) : `the node has run out of ${resource}`;
}

export function isExhaustion(error: unknown): boolean {
  return describeExhaustion(error) !== undefined;
}

/** Reports that another host is using this node's identity. */
export function duplicateNodeError(address: string): FatalError {
  return new FatalError(
    "duplicateNode",
    `another machine already runs as this node, at ${address}: one of the two is a clone or has a copy of the data directory. ` +
      'On the copy, run "trivet reset --keep-volumes" and join with another --name',
  );
}

/** Returns a `catch` handler that ignores errors with these codes, and rethrows all others. */
export function ignoreErrorCodes(...codes: string[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
  };
}

/** Returns a `catch` handler that ignores StatusErrors with these reasons. */
export function ignoreReasons(...reasons: StatusReason[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasReason(error, ...reasons)) throw error;
  };
}

/** Returns a `catch` handler that ignores StatusErrors with these HTTP codes, whatever their reason. */
export function ignoreStatusCodes(...codes: number[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof StatusError && codes.includes(error.code))) throw error;
  };
}

/** Returns true for overload, a missing leader and timeouts. A client also reports a failed connection as 503. */
export function isTransient(error: unknown): boolean {
  return error instanceof StatusError && [429, 503, 504].includes(error.code);
}
