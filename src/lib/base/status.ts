/**
 * Constructs the API's Status errors with upstream's wording (k8s.io/apimachinery, api/errors). Callers decide when
 * each error applies.
 */
import { errorMessage, StatusError } from "./errors.ts";
import type { StatusDetails } from "./errors.ts";

/** Identifies a resource in error messages, without its version. */
export interface GroupResource {
  group: string;
  resource: string;
}

/** Returns a name such as "deployments.apps", or "pods" for the core group. */
export function qualifiedResourceName(resource: GroupResource): string {
  return resource.group === "" ? resource.resource : `${resource.resource}.${resource.group}`;
}

export function notFoundError(resource: GroupResource, name: string): StatusError {
  return new StatusError("NotFound", `${qualifiedResourceName(resource)} "${name}" not found`, {
    details: detailsOf(resource, name),
  });
}

/** The path matches no resource type. Use `notFoundError` for a missing object. */
export function noSuchResource(): StatusError {
  return new StatusError("NotFound", "the server could not find the requested resource", { details: {} });
}

export function methodNotAllowedOnPath(): StatusError {
  return new StatusError(
    "MethodNotAllowed",
    "the server does not allow this method on the requested resource",
    {
      details: {},
    },
  );
}

export function methodNotSupported(resource: GroupResource, verb: string): StatusError {
  return new StatusError(
    "MethodNotAllowed",
    `${verb} is not supported on resources of kind "${qualifiedResourceName(resource)}"`,
    { details: detailsOf(resource, undefined) },
  );
}

export function alreadyExistsError(resource: GroupResource, name: string): StatusError {
  return new StatusError("AlreadyExists", `${qualifiedResourceName(resource)} "${name}" already exists`, {
    details: detailsOf(resource, name),
  });
}

/** A create with generateName failed because every generated name was taken. */
export function generatedNameConflict(resource: GroupResource, name: string): StatusError {
  return new StatusError(
    "AlreadyExists",
    `${qualifiedResourceName(resource)} "${name}" already exists, the server was not able to generate a unique name for the object`,
    { details: { ...detailsOf(resource, name), retryAfterSeconds: 1 } },
  );
}

export function conflictError(resource: GroupResource, name: string, detail: string): StatusError {
  return new StatusError(
    "Conflict",
    `Operation cannot be fulfilled on ${qualifiedResourceName(resource)} "${name}": ${detail}`,
    {
      details: detailsOf(resource, name),
    },
  );
}

/** An apply specified the UID of an object that no longer exists. It must not create a new object. */
export function noSuchUid(resource: GroupResource, name: string, uid: string): StatusError {
  const detail = `uid mismatch: the provided object specified uid ${uid}, and no existing object was found`;
  return conflictError(resource, name, detail);
}

/** The conflict message for a write with an outdated resourceVersion. */
export const modifiedMessage =
  "the object has been modified; please apply your changes to the latest version and try again";

export function forbiddenError(resource: GroupResource, name: string, detail: string): StatusError {
  const subject =
    name === "" ? qualifiedResourceName(resource) : `${qualifiedResourceName(resource)} "${name}"`;
  return new StatusError("Forbidden", `${subject} is forbidden: ${detail}`, {
    details: detailsOf(resource, name === "" ? undefined : name),
  });
}

export function badRequest(message: string): StatusError {
  return new StatusError("BadRequest", message);
}

export function unauthorizedError(): StatusError {
  return new StatusError("Unauthorized", "Unauthorized");
}

/** Upstream returns a Status with code 500 and no reason for failures that it does not classify. */
export function unclassifiedError(message: string): StatusError {
  return new StatusError("", message);
}

export function internalError(cause: unknown): StatusError {
  const message = errorMessage(cause);
  return new StatusError("InternalError", `Internal error occurred: ${message}`, {
    details: { causes: [{ message }] },
    cause,
  });
}

export function notImplementedError(feature: string): StatusError {
  return new StatusError("NotImplemented", `${feature} is not implemented`);
}

export function expiredError(message: string): StatusError {
  return new StatusError("Expired", message);
}

/** A paginated list cannot continue at its original revision. `continueToken` resumes it at the current revision. */
export function expiredPageError(continueToken: string): StatusError {
  return new ExpiredPageError(continueToken);
}

class ExpiredPageError extends StatusError {
  readonly #continue: string;

  constructor(continueToken: string) {
    super(
      "Expired",
      "The provided continue parameter is too old to display a consistent list result. You can start a new list without the continue parameter, or use the continue token in this response to retrieve the remainder of the results. Continuing with the provided token results in an inconsistent list - objects that were created, modified, or deleted between the time the first chunk was returned and now may show up in the list.",
    );
    this.#continue = continueToken;
  }

  override toStatus(): Record<string, unknown> {
    return { ...super.toStatus(), metadata: { continue: this.#continue } };
  }
}

export function tooLargeResourceVersion(requested: number, current: number): StatusError {
  return new StatusError(
    "Timeout",
    `Timeout: Too large resource version: ${requested}, current: ${current}`,
    {
      details: {
        causes: [{ reason: "ResourceVersionTooLarge", message: "Too large resource version" }],
        retryAfterSeconds: 1,
      },
    },
  );
}

/** The client's `?timeout=` or the server's limit was exceeded. The operation may still complete. */
export function requestTimedOut(): StatusError {
  const message = "Timeout: request did not complete within requested timeout - context deadline exceeded";
  return new StatusError("Timeout", message, { details: {} });
}

/** The request body arrived too slowly. Upstream fails the whole request after the same time, with 504. */
export function bodyTooSlow(): StatusError {
  return new StatusError("Timeout", "timed out reading the request body", { code: 408 });
}

export function tooManyRequests(message: string, retryAfterSeconds: number): StatusError {
  return new StatusError("TooManyRequests", message, { details: { retryAfterSeconds } });
}

function detailsOf(resource: GroupResource, name: string | undefined): StatusDetails {
  return {
    ...(name === undefined ? {} : { name }),
    ...(resource.group === "" ? {} : { group: resource.group }),
    kind: resource.resource,
  };
}

/** Returns a successful v1 Status for the object that `details` identifies. */
export function successStatus(details: StatusDetails): Record<string, unknown> {
  return { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success", details };
}
