/** Request parsing, JSON responses and authorization checks that the dashboard's routes share. */
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { isObject } from "#lib/base/json.ts";
import type { Client } from "#kube/client/types.ts";
import { selfSubjectAccessReviews } from "#kube/kinds/resources.ts";

export const dashboardPrefix = "/trivet/dashboard";

export function json(value: unknown, status = 200): HttpResponse {
  const headers = {
    "content-type": "application/json",
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
  };
  return { status, headers, body: Buffer.from(JSON.stringify(value)) };
}

export function errorResponse(error: StatusError): HttpResponse {
  return json(error.toStatus(), error.code);
}

interface FieldTypes {
  string: string;
  number: number;
  boolean: boolean;
}

type Shape = Record<string, keyof FieldTypes>;
type Fields<Types extends Shape> = { [Name in keyof Types]: FieldTypes[Types[Name]] };

/**
 * Returns the given fields of a JSON body. Requiring the content type prevents CSRF, because a cross-site form cannot
 * send it.
 */
export function parseBodyFields<Required extends Shape, Optional extends Shape = Record<never, never>>(
  { headers, body }: HttpRequest,
  required: Required,
  optional?: Optional,
): Fields<Required> & Partial<Fields<Optional>> {
  if (headers["content-type"] !== "application/json")
    throw new StatusError("BadRequest", "the body must be application/json");
  const value = tryParseJson(v.unknown(), body);
  if (value === undefined) throw new StatusError("BadRequest", "the body is not JSON");
  const fields = Object.entries<string>({ ...optional, ...required }).map(([name, type]) => {
    const field = isObject(value) ? value[name] : undefined;
    if (typeof field !== type && (field !== undefined || name in required))
      throw new StatusError("BadRequest", `"${name}" must be a ${type}`);
    return [name, field];
  });
  return Object.fromEntries(fields) as never;
}

export type Access =
  | { verb: string; group?: string; resource: string; namespace?: string; name?: string }
  | { verb: string; path: string };

/** Checks the access of the client's user with a SelfSubjectAccessReview. */
export async function isAllowed(client: Client, access: Access): Promise<boolean> {
  const { status } = await client.create(selfSubjectAccessReviews, {
    apiVersion: "authorization.k8s.io/v1",
    kind: "SelfSubjectAccessReview",
    metadata: {},
    spec: "path" in access ? { nonResourceAttributes: access } : { resourceAttributes: access },
    status: { allowed: false },
  });
  return status.allowed;
}
