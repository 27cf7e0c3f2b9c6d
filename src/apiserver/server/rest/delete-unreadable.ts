/**
 * Deletes an object that cannot be decrypted (KEP-3926). Admission, finalizers and grace periods cannot apply to it, so
 * the request needs a permission of its own, and never deletes a readable object.
 */
import { attributesOf } from "#apiserver/auth/authorizer.ts";
import type { HandlerResult } from "#apiserver/codec/handler-result.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import { storageLocation } from "#apiserver/registry/stored.ts";
import { StatusError } from "#lib/base/errors.ts";
import {
  conflictError,
  forbiddenError,
  modifiedMessage,
  notFoundError,
  successStatus,
} from "#lib/base/status.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { invalidObjectError } from "./preconditions.ts";
import type { DeleteOptions } from "./write-options.ts";

const verb = "unsafe-delete-ignore-read-errors";

export async function deleteUnreadable(
  core: ApiCore,
  request: ResourceRequest,
  { dryRun, fenceTerm }: DeleteOptions,
): Promise<HandlerResult> {
  const location = storageLocation(request.resource, request.namespace, request.info.name);
  const { groupResource, name } = location;
  request.audit?.annotate("apiserver.k8s.io/unsafe-delete-ignore-read-error", "");
  const { allowed, reason } = await core.authorizer.authorize({
    ...attributesOf(request.user, request.info),
    verb,
  });
  if (!allowed) throw forbiddenError(groupResource, name, `not permitted to do "${verb}", reason: ${reason}`);

  const key = objectKey(location.stored, request.namespace, name);
  const [stored] = (await core.backend.range({ key })).kvs;
  if (stored === undefined) throw notFoundError(groupResource, name);
  if (stored.failure === undefined)
    throw invalidObjectError(
      location,
      "unsafe deletion is not allowed because the object is decodable from storage",
      false,
    );
  // During an outage of a KMS plugin, healthy objects are unreadable too.
  const [problem] = core.kmsProblems?.() ?? [];
  if (problem !== undefined)
    throw new StatusError(
      "ServiceUnavailable",
      `unsafe deletion is not allowed while a KMS plugin is unhealthy: ${problem}`,
    );

  if (!dryRun) {
    const { succeeded, revision } = await core.backend.transact({
      compare: [{ key, operator: "=", target: "mod", number: stored.modRevision }],
      success: [{ type: "delete", key }],
      failure: [],
      ...(fenceTerm === undefined ? {} : { fenceTerm }),
    });
    if (!succeeded) throw conflictError(groupResource, name, modifiedMessage);
    request.authorRecorder?.wrote(revision);
  }
  const { group, resource: kind } = groupResource;
  const object = successStatus({ name, ...(group && { group }), kind });
  return { type: "object", status: 200, resource: undefined, object };
}
